/*
 * oid_ranges.h
 *	  Keeps the OIDs that a node gives to large objects and types apart from those of all other nodes.
 *
 * Such an OID is used on every node, but comes from the counter of the node that creates the object.
 * So the OIDs are divided into blocks, which belong to the members in turn, by their places in the
 * configuration.  Before a node creates such an object, its counter moves forward to a block of its own
 * unless it is in one.  Other uses, such as TOAST values, take whatever the counter has reached.
 *
 * That does not cover what was created before this rule, or by an earlier member in the same place.
 * Therefore the counter also makes one long move when the node first runs as this member.
 *
 * To the server a move is like many OIDs that were used and freed.  It checks each new OID for a
 * collision with the objects that exist.
 */
#ifndef QUORUM_OID_RANGES_H
#define QUORUM_OID_RANGES_H

#include "postgres.h"

#include "catalog/objectaccess.h"

#include "base/util/hook_call.h"
#include "base/util/shared_area.h"

extern const SharedArea oid_ranges_area;

/* Consensus worker: this node's place, from 1 on. */
extern void oid_ranges_publish(int place);

/* Apply worker, outside a transaction and before any entry: makes the long move, once. */
extern void oid_ranges_start(void);

/* Steps of the hooks: before a statement, before a function, and after an object was created. */
extern void oid_ranges_utility(UtilityCall *call);
extern void oid_ranges_note_function(Oid function);
extern void oid_ranges_note_access(ObjectAccessType access, Oid class_id);

#endif							/* QUORUM_OID_RANGES_H */
