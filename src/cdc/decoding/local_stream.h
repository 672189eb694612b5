/*
 * local_stream.h
 *	  Decoding for a local slot, which belongs to one node and uses that node's LSNs.
 */
#ifndef QUORUM_LOCAL_STREAM_H
#define QUORUM_LOCAL_STREAM_H

#include "postgres.h"

#include "replication/output_plugin.h"

/*
 * Takes the plugin's callbacks, and replaces some of them.  other_node has a slot of the same name,
 * or is empty.
 */
extern void local_stream_wrap(OutputPluginCallbacks *callbacks, const char *other_node);

#endif							/* QUORUM_LOCAL_STREAM_H */
