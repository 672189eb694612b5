/*
 * service_tables.c
 *	  The tables of the coordination services; see the header.  Locks: none.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/replicated_tables.h"
#include "base/catalog/service_tables.h"

const char *const service_table_names[SERVICE_TABLE_COUNT] = {
	[SERVICE_LEASE] = "lease",
	[SERVICE_LEASE_KEEPER] = "lease_keeper",
	[SERVICE_MESSAGE] = "message",
	[SERVICE_SETTING] = "setting",
	[SERVICE_RULE] = "name_rule",
	[SERVICE_TOKEN] = "transaction_token",
	[SERVICE_SLOT] = "slot",
	[SERVICE_NODE_SLOT] = "node_slot",
	[SERVICE_CONFIG] = "config_item",
};

/* Called for every written row, so it first compares the name, which nearly always decides. */
ServiceTable
service_table_of(Relation relation)
{
	const char *name = RelationGetRelationName(relation);

	for (int i = 0; i < SERVICE_TABLE_COUNT; i++)
		if (strcmp(name, service_table_names[i]) == 0)
			return RelationGetNamespace(relation) == get_namespace_oid("quorum", true) ?
				(ServiceTable) i : SERVICE_TABLE_COUNT;
	return SERVICE_TABLE_COUNT;
}

Oid
service_table_relid(ServiceTable table)
{
	Oid			schema = get_namespace_oid("quorum", true);

	return OidIsValid(schema) ? get_relname_relid(service_table_names[table], schema) : InvalidOid;
}

bool
service_table_is_replicated(ServiceTable table)
{
	Oid			relid = service_table_relid(table);
	const ReplicatedTable *replicated = OidIsValid(relid) ? replicated_table_by_relid(relid) : NULL;

	return replicated != NULL && replicated->state == REPLICATED_TABLE_ACTIVE;
}

bool
service_tables_are_ready(void)
{
	for (int i = 0; i < COORDINATION_TABLE_COUNT; i++)
		if (!service_table_is_replicated((ServiceTable) i))
			return false;
	return true;
}
