/*
 * grant_locks.c
 *	  See the header.
 *
 * ON ALL TABLES and ON ALL SEQUENCES lock the schema, so they need one lock however many relations it has.
 */
#include "postgres.h"

#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "log/sequences/sequences.h"
#include "schema/common/ddl_targets.h"
#include "schema/marked_tables/grant_locks.h"

/* The server's own locks on objects have the sub-ID 0. */
#define PRIVILEGES_SUB_ID 1

void
grant_locks_for_statement(const GrantStmt *grant)
{
	ListCell   *cell;

	if (grant->objtype != OBJECT_TABLE && grant->objtype != OBJECT_SEQUENCE)
		return;
	foreach(cell, ddl_granted_objects(grant))
	{
		const ObjectAddress *object = lfirst(cell);

		LockDatabaseObject(object->classId, object->objectId, PRIVILEGES_SUB_ID, RowExclusiveLock);
	}
}

void
grant_locks_for_marking(Oid relid)
{
	ListCell   *cell;

	foreach(cell, lcons_oid(relid, sequences_of_table(relid)))
	{
		LockDatabaseObject(NamespaceRelationId, get_rel_namespace(lfirst_oid(cell)), PRIVILEGES_SUB_ID, ShareLock);
		LockDatabaseObject(RelationRelationId, lfirst_oid(cell), PRIVILEGES_SUB_ID, ShareLock);
	}
}
