/*
 * local_changes.h
 *	  Gives a NOTICE when a statement changes a part of a marked table that each node has for itself.
 *
 * Process: client backend.
 */
#ifndef QUORUM_LOCAL_CHANGES_H
#define QUORUM_LOCAL_CHANGES_H

#include "postgres.h"

#include "base/util/hook_call.h"

extern void local_changes_utility(UtilityCall *call);

#endif							/* QUORUM_LOCAL_CHANGES_H */
