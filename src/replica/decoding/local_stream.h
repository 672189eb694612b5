/*
 * local_stream.h
 *	  Decoding for a local slot, which belongs to one node and uses that node's LSNs.
 */
#ifndef QUORUM_LOCAL_STREAM_H
#define QUORUM_LOCAL_STREAM_H

#include "postgres.h"

#include "replication/output_plugin.h"

/* Takes the plugin's callbacks, and replaces some of them. */
extern void local_stream_wrap(OutputPluginCallbacks *callbacks);

#endif							/* QUORUM_LOCAL_STREAM_H */
