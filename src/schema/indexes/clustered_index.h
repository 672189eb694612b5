/*
 * clustered_index.h
 *	  Steps of hooks.c that make CLUSTER ... USING mark a replicated index on all nodes or on none.
 */
#ifndef QUORUM_CLUSTERED_INDEX_H
#define QUORUM_CLUSTERED_INDEX_H

#include "postgres.h"

#include "base/util/hook_call.h"

extern void clustered_index_utility(UtilityCall *call);
extern void clustered_index_note_change(Oid class_id, Oid object_id);
extern void clustered_index_xact(XactEvent event);

#endif							/* QUORUM_CLUSTERED_INDEX_H */
