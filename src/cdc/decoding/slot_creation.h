/*
 * slot_creation.h
 *	  Makes a new logical slot a cluster slot, or has it listed as a local one.
 */
#ifndef QUORUM_SLOT_CREATION_H
#define QUORUM_SLOT_CREATION_H

#include "postgres.h"

#include "replication/output_plugin.h"

/* Takes the plugin's callbacks, and replaces some of them. */
extern void slot_creation_wrap(OutputPluginCallbacks *callbacks);

#endif							/* QUORUM_SLOT_CREATION_H */
