/*
 * former_names.h
 *	  Refuses a transaction that leaves the name of a marked table on a local table.
 *
 * A job that fills a new table and exchanges the names would work on its own server.  The other servers get only
 * the rename or the drop, so their applications would lose the table.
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

extern void former_names_xact(XactEvent event);

#endif							/* QUORUM_FORMER_NAMES_H */
