/*
 * former_names.h
 *	  Refuses a transaction that leaves the name of a marked table on a local table.
 *
 * A job that fills a new table and exchanges the names would work on its own server.  The other servers get only
 * the rename or the drop, so their applications would lose the table.
 *
 * The same goes for a function that only a quoted body calls.  Its DROP is shared, and so is a CREATE FUNCTION
 * of that name in the same transaction.  The transaction is refused unless a shared function keeps the name.
 *
 * Process: client backend.
 */
#ifndef QUORUM_FORMER_NAMES_H
#define QUORUM_FORMER_NAMES_H

#include "postgres.h"

#include "access/xact.h"

#include "schema/common/ddl_record.h"

/* Before a statement on marked tables, when they are locked. */
extern void former_names_note(const DdlRecord *record);

/* Follow that: the first before a shared DROP FUNCTION, and the second after a shared CREATE FUNCTION. */
extern void former_names_note_drop(Oid function);
extern void former_names_note_function(Oid function);

/* For CREATE FUNCTION: the OIDs of the tables that called a function of this name until the transaction dropped it. */
extern List *former_names_callers(List *new_name);

extern void former_names_xact(XactEvent event);

#endif							/* QUORUM_FORMER_NAMES_H */
