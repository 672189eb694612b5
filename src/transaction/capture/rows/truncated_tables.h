/*
 * truncated_tables.h
 *	  Replicated tables that a TRUNCATE is about to empty.  Process: client backend.
 */
#ifndef QUORUM_TRUNCATED_TABLES_H
#define QUORUM_TRUNCATED_TABLES_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/relcache.h"

extern void truncated_tables_note(Relation relation);	/* captured, and not yet empty */

/* Raises 0A000 if rows of the table change between the two. */
extern void truncated_tables_check(Relation relation);

/*
 * Was the truncation of the table in this transaction captured, or did it need no capture?  After
 * each TRUNCATE, truncated_tables_note_unreplicated() notes the latter: such a table may become
 * replicated before COMMIT.
 */
extern bool truncated_tables_include(Oid relid);
extern void truncated_tables_note_unreplicated(void);

/* At the end of the transaction. */
extern void truncated_tables_forget(void);

/* One TRUNCATE within another: the outer one's tables come back. */
extern List *truncated_tables_get(void);
extern void truncated_tables_set(List *tables);

#endif							/* QUORUM_TRUNCATED_TABLES_H */
