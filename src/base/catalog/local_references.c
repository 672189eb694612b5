/*
 * local_references.c
 *	  See local_references.h.
 *
 * The queries run as the internal identity, since a foreign key ignores privileges and policies.
 *
 * Locks: ACCESS SHARE on the referencing tables.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "utils/datum.h"
#include "utils/rel.h"
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/local_references.h"
#include "base/catalog/referenced_tables.h"
#include "base/util/catalog_scan.h"
#include "base/util/error_names.h"
#include "base/util/internal_identity.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"

ForeignKey *
foreign_key_read(Oid constraint)
{
	HeapTuple	tuple = SearchSysCache1(CONSTROID, ObjectIdGetDatum(constraint));
	ForeignKey *key = palloc(sizeof(ForeignKey));
	Form_pg_constraint form;

	if (tuple == NULL)
		elog(ERROR, "cache lookup failed for constraint %u", constraint);
	form = (Form_pg_constraint) GETSTRUCT(tuple);
	key->name = form->conname;
	key->referencing = form->conrelid;
	key->referenced = form->confrelid;
	key->index = form->conindid;
	DeconstructFkConstraintRow(tuple, &key->count, key->from, key->to, key->operators, key->key_operators,
							   NULL, NULL, NULL);
	ReleaseSysCache(tuple);
	return key;
}

/* Each key has one trigger for deletions, also if its table is partitioned. */
List *
local_keys_of(Relation table)
{
	TriggerDesc *triggers = CopyTriggerDesc(table->trigdesc);
	List	   *keys = NIL;

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		if (TRIGGER_FOR_DELETE(triggers->triggers[i].tgtype) && is_local_key_trigger(&triggers->triggers[i]))
			keys = lappend(keys, foreign_key_read(triggers->triggers[i].tgconstraint));
	FreeTriggerDesc(triggers);
	return keys;
}

/* ---- SQL ---- */

static const char *
column_name(Oid relid, AttrNumber column)
{
	return quote_identifier(get_attname(relid, column, false));
}

/* A foreign key covers the partitions of a table, but not the tables that inherit from it. */
static char *
table_in_query(Oid relid)
{
	return psprintf("%s%s", get_rel_relkind(relid) == RELKIND_RELATION ? "ONLY " : "", qualified_name_of(relid));
}

/* A row with a null in the key references nothing. */
static char *
query_for_references(const ForeignKey *key, const char *targets)
{
	StringInfoData query;

	initStringInfo(&query);
	appendStringInfo(&query, "SELECT %s FROM %s f", targets, table_in_query(key->referencing));
	for (int i = 0; i < key->count; i++)
		appendStringInfo(&query, " %s f.%s IS NOT NULL", i == 0 ? "WHERE" : "AND",
						 column_name(key->referencing, key->from[i]));
	return query.data;
}

char *
query_for_orphans(const ForeignKey *key)
{
	StringInfoData query;

	initStringInfo(&query);
	appendStringInfo(&query, "%s AND NOT EXISTS (SELECT FROM %s p", query_for_references(key, "*"),
					 qualified_name_of(key->referenced));
	for (int i = 0; i < key->count; i++)
		appendStringInfo(&query, " %s p.%s = f.%s", i == 0 ? "WHERE" : "AND",
						 column_name(key->referenced, key->to[i]), column_name(key->referencing, key->from[i]));
	appendStringInfoChar(&query, ')');
	return query.data;
}

/* Appends "AND value = f.column" for one column, as the key itself compares. */
static void
append_comparison(StringInfo query, const ForeignKey *key, int i, const char *value)
{
	Oid			type;
	int32		modifier;
	Oid			collation;
	Oid			local_type;
	Oid			local_collation;

	get_atttypetypmodcoll(key->referenced, key->to[i], &type, &modifier, &collation);
	get_atttypetypmodcoll(key->referencing, key->from[i], &local_type, &modifier, &local_collation);
	if (OidIsValid(collation) && collation != local_collation)
		value = psprintf("(%s COLLATE %s)", value, generate_collation_name(collation));
	appendStringInfoString(query, " AND ");
	generate_operator_clause(query, value, type, key->operators[i],
							 psprintf("f.%s", column_name(key->referencing, key->from[i])), local_type);
}

char *
query_for_referenced_rows(const ForeignKey *key, const char *targets)
{
	StringInfoData query;

	initStringInfo(&query);
	appendStringInfo(&query, "SELECT %s FROM %s p WHERE EXISTS (%s", targets, table_in_query(key->referenced),
					 query_for_references(key, "1"));
	for (int i = 0; i < key->count; i++)
		append_comparison(&query, key, i, psprintf("p.%s", column_name(key->referenced, key->to[i])));
	appendStringInfoChar(&query, ')');
	return query.data;
}

/* ---- TRUNCATE ---- */

void
refuse_referenced_truncation(Relation table)
{
	SqlOptions	options = {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT};
	ListCell   *cell;

	foreach(cell, local_keys_of(table))
	{
		const ForeignKey *key = lfirst(cell);

		if (sql_execute(psprintf("%s LIMIT 1", query_for_references(key, "1")), options).row_count > 0)
			ereport(ERROR,
					(errcode(ERRCODE_FOREIGN_KEY_VIOLATION),
					 errmsg("truncation of table \"%s\" violates foreign key constraint \"%s\" on table \"%s\"",
							RelationGetRelationName(table), NameStr(key->name), get_rel_name(key->referencing)),
					 errhint("Use DELETE, which runs the key's action, or delete the referencing rows first.")));
	}
}

/* ---- reused keys ---- */

/* Returns false if the new row has no key, or the same as before. */
static bool
get_new_key(const ForeignKey *key, TupleTableSlot *old_row, TupleTableSlot *new_row, Datum *values)
{
	bool		is_new = old_row == NULL;

	for (int i = 0; i < key->count; i++)
	{
		Form_pg_attribute column = TupleDescAttr(new_row->tts_tupleDescriptor, key->to[i] - 1);
		bool		is_null;
		Datum		before;

		values[i] = slot_getattr(new_row, key->to[i], &is_null);
		if (is_null)
			return false;
		if (is_new)
			continue;
		before = slot_getattr(old_row, key->to[i], &is_null);
		is_new = is_null || !datum_image_eq(before, values[i], column->attbyval, column->attlen);
	}
	return is_new;
}

/* Without a snapshot, this takes the latest. */
static bool
is_referenced(const ForeignKey *key, const Datum *values, Snapshot snapshot)
{
	Oid			types[INDEX_MAX_KEYS];
	SqlOptions	options = {.flags = snapshot != NULL ? SQL_READ_ONLY : SQL_LATEST_SNAPSHOT,
	.parameters = {key->count, types, values}};
	StringInfoData query;
	bool		result;

	initStringInfo(&query);
	appendStringInfoString(&query, query_for_references(key, "1"));
	for (int i = 0; i < key->count; i++)
	{
		types[i] = get_atttype(key->referenced, key->to[i]);
		append_comparison(&query, key, i, psprintf("$%d", i + 1));
	}
	appendStringInfoString(&query, " LIMIT 1");
	if (snapshot != NULL)
		PushActiveSnapshot(snapshot);
	result = sql_execute(query.data, options).row_count > 0;
	if (snapshot != NULL)
		PopActiveSnapshot();
	return result;
}

/* No query, since the read barrier of a query may replace its snapshot. */
static bool
has_key(Relation table, const ForeignKey *key, const Datum *values, Snapshot snapshot)
{
	Relation	index = index_open(key->index, AccessShareLock);
	ScanKeyData conditions[INDEX_MAX_KEYS];
	SysScanDesc scan;
	bool		result;

	/* The conditions must be in the order of the index. */
	for (int place = 0; place < key->count; place++)
		for (int i = 0; i < key->count; i++)
			if (key->to[i] == index->rd_index->indkey.values[place])
				ScanKeyEntryInitialize(&conditions[place], 0, key->to[i], BTEqualStrategyNumber, InvalidOid,
									   index->rd_indcollation[place], get_opcode(key->key_operators[i]), values[i]);
	scan = systable_beginscan(table, key->index, true, snapshot, key->count, conditions);
	result = systable_getnext(scan) != NULL;
	systable_endscan(scan);
	index_close(index, NoLock);
	return result;
}

/*
 * Under a deferred key, a transaction may write the referencing row first, or delete a row and insert
 * it again.  Neither makes an orphan, so look at the state before the transaction.
 */
static bool
had_orphans(Relation table, const ForeignKey *key, const Datum *values)
{
	Snapshot	before = snapshot_without_own_changes();
	bool		result = !has_key(table, key, values, before) && is_referenced(key, values, before);

	UnregisterSnapshot(before);
	return result;
}

char *
foreign_key_print(const ForeignKey *key, const Datum *values)
{
	StringInfoData shown;

	initStringInfo(&shown);
	for (int i = 0; i < key->count; i++)
	{
		Oid			output;
		bool		is_varlena;

		getTypeOutputInfo(get_atttype(key->referenced, key->to[i]), &output, &is_varlena);
		appendStringInfo(&shown, "%s%s", i > 0 ? ", " : "", OidOutputFunctionCall(output, values[i]));
	}
	return shown.data;
}

/* The values are for the server log alone: the writer may lack the privilege to read the local table. */
static void
report_reused_key(Relation table, const ForeignKey *key, const Datum *values)
{
	ereport(ERROR,
			(errcode(ERRCODE_FOREIGN_KEY_VIOLATION), errname(ERRNAME_KEY_REUSED),
			 errmsg("orphaned rows of local table \"%s\" would pass to a new row of table \"%s\"",
					get_rel_name(key->referencing), RelationGetRelationName(table)),
			 errdetail("The row that they referenced was deleted or changed while their server was absent."),
			 errdetail_log("Their value of foreign key \"%s\" is (%s).", NameStr(key->name),
						   foreign_key_print(key, values)),
			 errhint("Delete or correct those rows. To give them back to their owner instead, insert that "
					 "row with session_replication_role = replica.")));
}

void
refuse_reused_key(Relation table, TupleTableSlot *old_row, TupleTableSlot *new_row, bool skips_actions)
{
	InternalIdentity saved;
	ListCell   *cell;

	internal_identity_assume(&saved);
	foreach(cell, local_keys_of(table))
	{
		const ForeignKey *key = lfirst(cell);
		Datum		values[INDEX_MAX_KEYS];

		if (get_new_key(key, old_row, new_row, values) && is_referenced(key, values, NULL) &&
			(skips_actions || had_orphans(table, key, values)))
			report_reused_key(table, key, values);
	}
	internal_identity_restore(&saved);
}
