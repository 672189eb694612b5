/*
 * schema_rebuild.h
 *	  Replaces the definitions of a replicated schema, or of the database, with a donor's.
 *
 * Process: apply worker, in the transaction of a resync.
 */
#ifndef QUORUM_SCHEMA_REBUILD_H
#define QUORUM_SCHEMA_REBUILD_H

#include "postgres.h"

#include "base/util/compat.h"
#include "schema/common/ddl_record.h"
#include "schema/dump/copy_locks.h"

/* What a copy may drop of the things that only this node has (P23). */
typedef enum LocalLoss
{
	LOCAL_LOSS_NONE,
	LOCAL_LOSS_DEFINITIONS,		/* views, indexes and the like, but no table, column or rows */
	LOCAL_LOSS_ANY
} LocalLoss;

/*
 * Local objects survive unless a definition that they depend on has changed; each one that is dropped
 * is logged, or is an error unless that loss is allowed.  If the schema is not a copy of the donor's,
 * nothing in it is kept for their sake.
 */
extern void schema_rebuild(const SchemaRecord *record, const CopyLocks *locks, bool is_copy, LocalLoss allowed);

/* For a copy of the donor's that may lose no local object: does only the dropping.  The caller rolls back. */
extern void schema_rebuild_try(const SchemaRecord *record, const CopyLocks *locks);

/* Could a rebuild of the whole database drop anything that only this node has? */
extern bool schema_rebuild_has_local_objects(void);

/* Ask before keeping any of this node's definitions.  False if the last attempt failed after it did so. */
extern bool schema_rebuild_may_keep(void);

/* After each attempt of a copy.  Returns true if the next one will keep nothing, unlike this one. */
extern bool schema_rebuild_end_attempt(bool has_failed);

/* Raises that error. */
pg_noreturn extern void schema_rebuild_refuse_drop(const char *objects);

#endif							/* QUORUM_SCHEMA_REBUILD_H */
