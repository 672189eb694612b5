/*
 * outdated_tables.c
 *	  Marked tables that differ from the donor's after its history has been replayed.
 *
 * Such a table is unregistered, renamed and altered (tables/definitions/table_conform.h), and then registered again.  It
 * keeps its OID, and so its local objects.
 *
 * Process: apply worker, in the transaction of a resync.  Locks: the caller's ACCESS EXCLUSIVE on the table.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_tables.h"
#include "base/util/internal_query.h"
#include "base/util/own_locks.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"
#include "replica/resync/snapshot_internal.h"
#include "schema/common/schema_tables.h"
#include "schema/dump/copy_steps.h"
#include "tables/apply_internal.h"
#include "tables/definitions/name_conflicts.h"
#include "tables/definitions/table_definition.h"

#define PASSING_NAME "quorum_outdated_%u"

void
outdated_table_clear(Oid relid)
{
	char	   *drops = internal_query_value(
		"SELECT string_agg(format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname), ';')"
		" FROM pg_constraint WHERE conrelid = $1 AND contype = 'f' AND conparentid = 0", OID_PARAMETER(relid));

	Assert(own_locks_include(relid, AccessExclusiveLock));
	schema_table_empty(relid);
	if (drops != NULL)
		run_sql(drops);
}

void
outdated_table_release(IncomingTable *table, Oid relid)
{
	if (replicated_table_by_id(table->table_id) != NULL)
		table_apply_forget(table->table_id, false);
	outdated_table_clear(relid);

	/* Another table may need its name first. */
	if (strcmp(qualified_name_of(relid), quote_qualified_identifier(table->schema_name, table->table_name)) != 0)
		run_sql(psprintf("ALTER TABLE %s RENAME TO " PASSING_NAME, qualified_name_of(relid), relid));
	table->outdated_relid = relid;
}

Oid
outdated_table_restore(const IncomingTable *table, List **unfinished)
{
	NewTable   *new_table = palloc(sizeof(NewTable));
	Oid			relid = table->outdated_relid;
	const char *schema = quote_identifier(table->schema_name);
	Oid			namesake = relation_in_schema(table->schema_name, table->table_name);

	/* No client may have seen the emptied table.  A copy in steps commits, but is on a new node. */
	Assert(copy_is_in_steps() || own_locks_include(relid, AccessExclusiveLock));
	if (OidIsValid(namesake) && namesake != relid)
		name_conflict_set_aside(namesake, "A replicated table was renamed.");
	name_conflicts_free_part_names(table->schema_name, table->definition, relid);
	if (namesake != relid)
	{
		table_schema_create(table->schema_name, owner_of_relation(relid));
		run_sql(psprintf("ALTER TABLE %s SET SCHEMA %s", qualified_name_of(relid), schema));
		run_sql(psprintf("ALTER TABLE %s RENAME TO %s", qualified_name_of(relid), quote_identifier(table->table_name)));
	}
	*new_table = (NewTable) {table->table_id, table->schema_name, table->table_name, table->definition};
	if (!name_conflict_conform(relid, new_table, unfinished))
		return InvalidOid;
	replicated_table_note_copying(relid, table->table_id, table->origin_node, true);
	return relid;
}
