/*
 * ddl_replay.h
 *	  Replays a DDL statement of the log.
 *
 * Process: an apply worker, inside its transaction, with no table open.
 */
#ifndef QUORUM_DDL_REPLAY_H
#define QUORUM_DDL_REPLAY_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

extern void ddl_replay_record(DdlRecord *record, uint32 origin_node);

/* Actions of statement_kinds.c, around CREATE MATERIALIZED VIEW. */
extern void ddl_replay_without_data(DdlStatement *statement);
extern void ddl_replay_fill_view(DdlStatement *statement);

/* The same, after LIKE: creates the indexes that only the origin could copy. */
extern void ddl_replay_missing_copies(DdlStatement *statement);

#endif							/* QUORUM_DDL_REPLAY_H */
