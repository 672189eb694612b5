/*
 * local_keys.h
 *	  Warns when a local table gets a foreign key to a replicated one.
 *
 * Other nodes do not know the key, so they can delete the rows that it references.
 * replica/health/orphans.h reports that when it has happened.
 *
 * Process: client backend.
 */
#ifndef QUORUM_LOCAL_KEYS_H
#define QUORUM_LOCAL_KEYS_H

#include "postgres.h"

#include "catalog/objectaccess.h"

/* Returns true if the object is a new key from a local table to a marked one. */
extern bool local_keys_note_access(ObjectAccessType access, Oid class_id, Oid object_id, void *argument);

#endif							/* QUORUM_LOCAL_KEYS_H */
