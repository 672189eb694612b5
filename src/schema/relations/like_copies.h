/*
 * like_copies.h
 *	  Makes CREATE TABLE (LIKE source) copy the same indexes, statistics and comments on all nodes.
 *
 * LIKE holds only ACCESS SHARE on its source, so other transactions can add these before the
 * statement commits, which is when a replica runs it.  Each node may also have local indexes.  A
 * stronger lock would make LIKE wait for VACUUM and for index builds, so the replica corrects its
 * result instead.  If it cannot, the statement is refused.
 */
#ifndef QUORUM_LIKE_COPIES_H
#define QUORUM_LIKE_COPIES_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"


/* All LIKE clauses of a statement, in the same order on each node. */
extern List *like_clauses(Node *statement);

/* On the origin, after the statement: lists the new indexes, statistics and comments in the record. */
extern void like_copies_note(DdlStatement *statement);

/* On a replica, after the statement: CREATE INDEX (char *) for each index that only the origin has copied. */
extern List *like_copies_missing_indexes(const DdlRecord *record);

/* On a replica, after the statement: drops the extra copies, and sets the origin's comments. */
extern void like_copies_adapt(DdlStatement *statement);

#endif							/* QUORUM_LIKE_COPIES_H */
