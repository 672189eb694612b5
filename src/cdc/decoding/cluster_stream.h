/*
 * cluster_stream.h
 *	  Decoding for a cluster slot, whose positions are log indexes and mean the same on every node.
 */
#ifndef QUORUM_CLUSTER_STREAM_H
#define QUORUM_CLUSTER_STREAM_H

#include "postgres.h"

#include "replication/output_plugin.h"

/* Takes the plugin's callbacks, and replaces most of them.  The stream starts at the index or later. */
extern void cluster_stream_wrap(OutputPluginCallbacks *callbacks, uint64 confirmed_index);

#endif							/* QUORUM_CLUSTER_STREAM_H */
