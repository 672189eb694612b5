/*
 * name_conflicts.c
 *	  Makes room for an arriving replicated table; see the header.
 *
 * An existing table is kept in place if it is the same table: it has the definition, or unreplicate() has
 * left it here.  Any other relation belongs to a local application, and is never altered.
 *
 * Locks: ACCESS EXCLUSIVE on what is moved, renamed or emptied.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "commands/defrem.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/replicated_tables.h"
#include "base/util/attempt.h"
#include "base/util/internal_query.h"
#include "base/util/own_locks.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"
#include "log/rows/table_rows.h"
#include "tables/apply_internal.h"
#include "tables/definitions/defined_table.h"
#include "tables/definitions/name_conflicts.h"
#include "tables/definitions/table_conform.h"
#include "tables/definitions/table_definition.h"
#include "tables/definitions/table_dependents.h"

/* ---- setting aside ---- */

/* The table of an index or of a column's sequence, which cannot leave that table's schema; else InvalidOid. */
static Oid
table_of_part(Oid relid)
{
	Oid			table;
	int32		column;

	if (get_rel_relkind(relid) != RELKIND_SEQUENCE)
		return IndexGetRelation(relid, true);
	return sequenceIsOwned(relid, DEPENDENCY_AUTO, &table, &column) ||
		sequenceIsOwned(relid, DEPENDENCY_INTERNAL, &table, &column) ? table : InvalidOid;
}

/* Exactly the roles that can use the relation's schema can use the new one. */
static char *
create_schema_for(Oid relid)
{
	char	   *schema = psprintf(ASIDE_FORMAT, relid);
	char	   *grants = internal_query_value(
		psprintf("SELECT string_agg(format('GRANT USAGE ON SCHEMA %s TO %%s',"
				 " CASE grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(grantee)) END), ';')"
				 " FROM pg_namespace, aclexplode(coalesce(nspacl, acldefault('n', nspowner)))"
				 " WHERE oid = $1 AND privilege_type = 'USAGE'", schema), OID_PARAMETER(get_rel_namespace(relid)));

	run_sql(psprintf("CREATE SCHEMA IF NOT EXISTS %s", schema));	/* it may have been brought back from there */
	if (grants != NULL)
		run_sql(grants);
	return schema;
}

/* The relation's own name, unless the schema has rows that were saved from it earlier. */
static char *
free_name_in(const char *schema_name, Oid relid)
{
	Oid			schema = get_namespace_oid(schema_name, false);
	char	   *name = get_rel_name(relid);

	return OidIsValid(get_relname_relid(name, schema)) ? ChooseRelationName(name, NULL, "later", schema, false) : name;
}

void
name_conflict_set_aside(Oid relid, const char *reason)
{
	char	   *name = psprintf("%s.%s", get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid));
	char		kind = get_rel_relkind(relid);
	char	   *dependents;
	const char *schema;
	const char *type;
	const char *free_name;

	if (OidIsValid(table_of_part(relid)))
	{
		run_sql(psprintf("ALTER TABLE %s RENAME TO " ASIDE_FORMAT, qualified_name_of(relid), relid));
		ereport(WARNING,
				(errmsg("local relation \"%s\" was renamed to " ASIDE_FORMAT " because a replicated table needs that name",
						name, relid)));
		return;
	}
	dependents = table_dependents_describe(relid);
	if (table_dependents_may_drop())
		table_dependents_detach(relid);
	else if (kind == RELKIND_VIEW || kind == RELKIND_MATVIEW)
		table_dependents_refuse(name, psprintf("Local view %s has its name.", name));
	else if (dependents != NULL)
		table_dependents_refuse(name, psprintf("Local relation %s has its name, and has %s.", name, dependents));
	schema = create_schema_for(relid);
	type = kind == RELKIND_COMPOSITE_TYPE ? "TYPE" : "TABLE";
	free_name = free_name_in(schema, relid);
	if (strcmp(free_name, get_rel_name(relid)) != 0)
		run_sql(psprintf("ALTER %s %s RENAME TO %s", type, qualified_name_of(relid), quote_identifier(free_name)));
	run_sql(psprintf("ALTER %s %s SET SCHEMA %s", type, qualified_name_of(relid), schema));
	ereport(WARNING,
			(errmsg("local table \"%s\" was moved to schema " ASIDE_FORMAT " because another node replicates a table "
					"of that name", name, relid),
			 errdetail_internal("%s", reason)));
}

void
name_conflicts_free_part_names(const char *schema_name, const char *definition, Oid relid)
{
	Oid			schema = get_namespace_oid(schema_name, true);
	ListCell   *cell;

	foreach(cell, table_definition_part_names(definition))
	{
		Oid			other = get_relname_relid(lfirst(cell), schema);

		if (!OidIsValid(other) || (OidIsValid(relid) && table_of_part(other) == relid))
			continue;
		if (!OidIsValid(table_of_part(other)) && !table_dependents_may_drop())
			ereport(ERROR,
					(errcode(ERRCODE_DUPLICATE_TABLE),
					 errmsg("local relation %s has a name that a replicated table needs", qualified_name_of(other)),
					 errhint("Rename the relation, and this node resumes automatically.")));
		name_conflict_set_aside(other, "An index or a sequence of that table has this name.");
	}
}

void
name_conflicts_take_part_names(const char *schema_name, const char *definition, const List *outdated)
{
	Oid			schema = get_namespace_oid(schema_name, true);
	List	   *names = outdated != NIL ? table_definition_part_names(definition) : NIL;
	ListCell   *cell;

	foreach(cell, names)
	{
		Oid			other = get_relname_relid(lfirst(cell), schema);

		if (OidIsValid(other) && list_member_oid(outdated, table_of_part(other)) &&
			internal_query_value("SELECT 1 FROM pg_index WHERE indexrelid = $1 AND NOT indisunique",
								 OID_PARAMETER(other)) == NULL)
			run_sql(psprintf("ALTER TABLE %s RENAME TO " ASIDE_FORMAT, qualified_name_of(other), other));
	}
}

char *
name_conflicts_describe(void)
{
	return internal_query_value("SELECT string_agg(name, ', ' ORDER BY name) FROM ("
								"SELECT 'schema ' || nspname FROM pg_namespace WHERE nspname ~ '^set_aside_[0-9]+$'"
								" UNION ALL SELECT 'relation ' || relname FROM pg_class"
								" WHERE relname ~ '^set_aside_[0-9]+$') AS found (name)", 0, NULL, NULL);
}

/* ---- keeping in place ---- */

static bool
has_rows(Oid relid)
{
	return internal_query_value(psprintf("SELECT 1 FROM ONLY %s LIMIT 1", qualified_name_of(relid)), 0, NULL, NULL) != NULL;
}

bool
name_conflict_is_in_use(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_RELATION &&
		(OidIsValid(get_trigger_oid(relid, COPY_TRIGGER_NAME, true)) || has_rows(relid));
}

/* Only the table's owner can read the copy, because it has no policies. */
char *
name_conflict_save_result(Oid relid, const char *query)
{
	char	   *schema = create_schema_for(relid);
	RangeVar   *copy = makeRangeVar(schema, free_name_in(schema, relid), -1);
	char	   *copy_name = quote_qualified_identifier(schema, copy->relname);

	run_sql(psprintf("CREATE TABLE %s AS %s", copy_name, query));
	(void) table_revoke_privileges(copy);
	run_sql(psprintf("ALTER TABLE %s OWNER TO %s", copy_name,
					 quote_identifier(GetUserNameFromId(owner_of_relation(relid), false))));
	return copy_name;
}

static void
copy_rows(Oid relid, const char *columns)
{
	char	   *name = qualified_name_of(relid);
	char	   *copy_name;

	/* The caller goes on to empty the table, so a row that arrived after the copy would be lost. */
	Assert(own_locks_include(relid, AccessExclusiveLock) || own_locks_include(relid, ExclusiveLock));
	if (!has_rows(relid))
		return;
	copy_name = name_conflict_save_result(relid, psprintf("SELECT %s FROM ONLY %s", columns, name));
	ereport(WARNING,
			(errmsg("the rows of local table %s were saved in %s because another node replicates that table",
					name, copy_name),
			 errdetail("The table gets the cluster's rows and rules. "
					   "The saved rows are dropped if the cluster has all of them.")));
}

/* A table that cannot be read is replaced all the same, since that is how a damaged copy is repaired. */
static void
save_rows(Oid relid, const char *columns)
{
	Attempt		attempt;

	attempt_begin(&attempt);
	PG_TRY();
	{
		copy_rows(relid, columns);
		attempt_keep(&attempt);
	}
	PG_CATCH();
	{
		ErrorData  *error = attempt_failed(&attempt);

		if (!check_says_damaged(error->sqlerrcode))
			ReThrowError(error);
		ereport(WARNING,
				(errmsg("could not save the rows of damaged table %s: %s", qualified_name_of(relid), error->message)));
	}
	PG_END_TRY();
}

void
name_conflict_save_rows(Oid relid)
{
	save_rows(relid, "*");
}

void
name_conflict_save_rows_without_types(Oid relid)
{
	save_rows(relid, internal_query_value(
		"SELECT coalesce(string_agg(format('%I%s', attname, CASE WHEN atttypid >= 16384 OR attcollation >= 16384"
		"  THEN '::text COLLATE \"default\"' END), ', ' ORDER BY attnum), '')"
		" FROM pg_attribute WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped", OID_PARAMETER(relid)));
}

/* The table that this transaction has saved the rows in.  The schema may have those of earlier times too. */
static Oid
newly_saved_table(Oid schema)
{
	ListCell   *cell;

	foreach(cell, internal_query_oids(psprintf("SELECT oid FROM pg_class WHERE relnamespace = %u", schema)))
	{
		Relation	relation = try_relation_open(lfirst_oid(cell), AccessShareLock);
		bool		is_new = relation != NULL && relation->rd_createSubid != InvalidSubTransactionId;

		if (relation != NULL)
			relation_close(relation, AccessShareLock);
		if (is_new)
			return lfirst_oid(cell);
	}
	return InvalidOid;
}

void
name_conflict_drop_saved_rows(Oid relid)
{
	char	   *schema_name = psprintf(ASIDE_FORMAT, relid);
	Oid			schema = get_namespace_oid(schema_name, true);
	Oid			copy = OidIsValid(schema) ? newly_saved_table(schema) : InvalidOid;

	if (!OidIsValid(copy))
		return;

	/* The texts are compared because not every type has an equality operator, and some ignore differences. */
	if (internal_query_value(psprintf("SELECT format('%%s', r.*) FROM ONLY %s AS r"
									  " EXCEPT SELECT format('%%s', r.*) FROM ONLY %s AS r",
									  qualified_name_of(copy), qualified_name_of(relid)), 0, NULL, NULL) != NULL)
		return;
	run_sql(psprintf("DROP TABLE %s", qualified_name_of(copy)));
	if (internal_query_value("SELECT 1 FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass AND refobjid = $1",
							 OID_PARAMETER(schema)) == NULL)
		run_sql(psprintf("DROP SCHEMA %s", schema_name));
}

typedef struct NameConflict
{
	Oid			relid;
	const char *definition;
} NameConflict;

static void
conform(void *argument)
{
	table_conform(((NameConflict *) argument)->relid, ((NameConflict *) argument)->definition);
}

bool
name_conflict_conform(Oid relid, NewTable *table, List **unfinished)
{
	NameConflict namesake = {relid, table->definition};
	ErrorData  *error = table_try(conform, &namesake, true);

	if (error == NULL)
	{
		table->has_local_parts = true;
		*unfinished = lappend(*unfinished, table);
		return true;
	}

	/* A table that cannot be altered is replaced, if nothing depends on it or the caller allows that. */
	if (!table_dependents_may_drop() && table_dependents_describe(relid) != NULL)
		ReThrowError(error);
	name_conflict_set_aside(relid, error->message);
	return false;
}

/* Whoever can create a table here must not get another role's rows by giving it the right name. */
static bool
may_hold_rows(Oid relid, const char *definition)
{
	Relation	relation = relation_open(relid, NoLock);
	Form_pg_class form = relation->rd_rel;
	bool		is_plain = form->relkind == RELKIND_RELATION && form->relpersistence == RELPERSISTENCE_PERMANENT &&
		!has_superclass(relid) && find_inheritance_children(relid, NoLock) == NIL;

	relation_close(relation, NoLock);
	return is_plain && defined_table_wrong_owner(relid, definition) == NULL;
}

bool
name_conflict_take_over(Oid relid, NewTable *table, const char *reason, List **unfinished)
{
	Assert(own_locks_include(relid, AccessExclusiveLock));	/* its owner and definition stay as checked */
	if (may_hold_rows(relid, table->definition))
	{
		if (defined_table_difference(relid, table->definition) == NULL)
		{
			name_conflict_save_rows(relid);
			table_apply_renew(relid);
			return true;
		}

		/* Without local objects a new table is better: it has the origin's indexes, policies and privileges. */
		if (OidIsValid(get_trigger_oid(relid, COPY_TRIGGER_NAME, true)) && table_dependents_describe(relid) != NULL)
		{
			name_conflict_save_rows(relid);
			return name_conflict_conform(relid, table, unfinished);
		}
	}
	name_conflict_set_aside(relid, reason);
	return false;
}
