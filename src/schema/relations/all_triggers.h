/*
 * all_triggers.h
 *	  ENABLE TRIGGER ALL and DISABLE TRIGGER ALL leave the triggers of capture as they are.
 */
#ifndef QUORUM_ALL_TRIGGERS_H
#define QUORUM_ALL_TRIGGERS_H

#include "postgres.h"

#include "base/util/hook_call.h"

extern void all_triggers_utility(UtilityCall *call);

#endif							/* QUORUM_ALL_TRIGGERS_H */
