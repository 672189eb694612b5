/*
 * partition_keys.c
 *	  Partition keys that depend on OIDs; see the header.
 *
 * Process: the client backend that creates a table or starts to replicate a schema.
 *
 * An enum value is stored as an OID, which differs from node to node, and PostgreSQL hashes that OID.
 * Types such as regclass are also sorted by it.  Rows are applied to the partition that the origin
 * chose, so another node would prune the partition that has the row.  No comparison between nodes
 * would notice, because the definitions and the rows of each partition are equal.
 *
 * Locks: ACCESS SHARE on partitioned tables.
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/transam.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/partcache.h"
#include "utils/rel.h"

#include "base/util/owner_privileges.h"
#include "log/rows/object_names.h"
#include "log/rows/type_parts.h"
#include "schema/relations/partition_keys.h"

static bool
is_enum(Oid type, void *context)
{
	return type_is_enum(type);
}

static bool
depends_on_oids(const PartitionKeyData *key, int column)
{
	Oid			type = key->parttypid[column];

	/* A user's operator class may hash the label.  A list is searched by equality alone. */
	if (key->partsupfunc[column].fn_oid >= FirstNormalObjectId || key->strategy == PARTITION_STRATEGY_LIST)
		return false;
	return type_names_objects(type) ||
		(key->strategy == PARTITION_STRATEGY_HASH && type_contains(type, is_enum, NULL));
}

static void
check_table(Oid relid)
{
	Relation	table = relation_open(relid, AccessShareLock);
	OwnerPrivileges saved;
	PartitionKey key;

	/* Loading the key runs its functions, which the statement itself may not have done. */
	owner_privileges_assume(&saved, table->rd_rel->relowner);
	key = RelationGetPartitionKey(table);
	owner_privileges_restore(&saved);
	for (int i = 0; i < key->partnatts; i++)
		if (depends_on_oids(key, i))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("replicated table \"%s\" cannot be partitioned by %s on type %s",
							RelationGetRelationName(table),
							key->strategy == PARTITION_STRATEGY_HASH ? "hash" : "range",
							format_type_be(key->parttypid[i])),
					 errdetail("The partition of a row would depend on OIDs, which differ from node to node."),
					 errhint("Partition the table by list, or by another column.")));
	relation_close(table, NoLock);
}

void
partition_keys_check(const List *objects)
{
	ListCell   *cell;

	foreach(cell, objects)
	{
		const ObjectAddress *object = lfirst(cell);

		if (object->classId == RelationRelationId && get_rel_relkind(object->objectId) == RELKIND_PARTITIONED_TABLE)
			check_table(object->objectId);
	}
}
