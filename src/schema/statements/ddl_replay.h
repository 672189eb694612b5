/*
 * ddl_replay.h
 *	  Replays a DDL statement of the log.
 *
 * Process: an apply worker, inside its transaction, with no table open.
 */
#ifndef QUORUM_DDL_REPLAY_H
#define QUORUM_DDL_REPLAY_H

#include "postgres.h"

#include "schema/common/ddl_record.h"

extern void ddl_replay_record(DdlRecord *record, uint32 origin_node);

#endif							/* QUORUM_DDL_REPLAY_H */
