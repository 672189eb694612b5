/*
 * maintenance_scope.h
 *	  Statements that apply waits for instead of aborting them.  Process: client backend.
 */
#ifndef QUORUM_MAINTENANCE_SCOPE_H
#define QUORUM_MAINTENANCE_SCOPE_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/parsenodes.h"

extern bool is_vacuum_full(const VacuumStmt *statement);

/* The statement has created a key from a local table to a marked one, and may go on to validate it. */
extern void maintenance_scope_note_key(void);

/* The rest of the current statement can be aborted like any other. */
extern void maintenance_scope_end(void);

/* Called by hooks.c at the events of each transaction. */
extern void maintenance_scope_xact(XactEvent event);

#endif							/* QUORUM_MAINTENANCE_SCOPE_H */
