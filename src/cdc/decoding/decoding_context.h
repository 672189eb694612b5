/*
 * decoding_context.h
 *	  What the wrappers for all kinds of slots need from the server's decoding context.
 */
#ifndef QUORUM_DECODING_CONTEXT_H
#define QUORUM_DECODING_CONTEXT_H

#include "postgres.h"

#include "replication/logical.h"

/*
 * In startup_cb: the later of the position that the consumer asked for and the one that the slot has
 * confirmed.  InvalidXLogRecPtr for a new slot.
 */
extern XLogRecPtr decoding_start_position(const LogicalDecodingContext *ctx);

/* After startup_cb: does the plugin leave out the changes of some replication origin? */
extern bool decoding_filters_by_origin(LogicalDecodingContext *ctx, const OutputPluginCallbacks *plugin);

/* For each change that the plugin does not get, so that the consumer still gets keepalives. */
extern void decoding_skip_change(LogicalDecodingContext *ctx);

#endif							/* QUORUM_DECODING_CONTEXT_H */
