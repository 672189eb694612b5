/*
 * freeze.h
 *	  Watches the clients' transactions while tables are suspended; rules 1, 2 and 5 of the README.
 *
 * Process: client backends.  hooks.c calls these.
 */
#ifndef QUORUM_FREEZE_H
#define QUORUM_FREEZE_H

#include "postgres.h"

#include "access/xact.h"

#include "base/util/hook_call.h"

extern void freeze_utility(UtilityCall *call);
extern void freeze_xact(XactEvent event);

#endif							/* QUORUM_FREEZE_H */
