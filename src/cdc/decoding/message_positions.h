/*
 * message_positions.h
 *	  Chooses the position at which each message of a cluster slot is sent.
 */
#ifndef QUORUM_MESSAGE_POSITIONS_H
#define QUORUM_MESSAGE_POSITIONS_H

#include "postgres.h"

#include "replication/logical.h"

/* In startup_cb. */
extern void message_positions_start(LogicalDecodingContext *ctx);

/* For every MARKER_ENTRY_END that is decoded, after the entry's commit_cb. */
extern void message_positions_end_entry(LogicalDecodingContext *ctx, uint64 index);

/* Before begin_cb.  Sets the LSNs of the transaction that is shown to the plugin. */
extern void message_positions_begin_entry(ReorderBufferTXN *shown);

/* Before each change.  Replaces the LSN in ctx->write_location with a position. */
extern void message_positions_next_change(LogicalDecodingContext *ctx);

#endif							/* QUORUM_MESSAGE_POSITIONS_H */
