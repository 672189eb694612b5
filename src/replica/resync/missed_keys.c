/*
 * missed_keys.c
 *	  See missed_keys.h.
 *
 * The old rows and the new ones are never at hand together.  So each pair of a local key and the row that
 * it references is remembered by *fingerprints*: one hash with the whole row, and one with each other
 * unique key.  Afterwards each pair must have one of those.  An orphan had no pair, and so has none.
 *
 * Locks: ACCESS EXCLUSIVE on the referenced tables, which the copy takes anyway.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "catalog/pg_type.h"
#include "storage/lmgr.h"
#include "utils/rel.h"

#include "base/catalog/local_references.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/former_member.h"
#include "base/util/error_names.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"
#include "replica/resync/former_tables.h"
#include "replica/resync/missed_keys.h"

#define SHOWN_KEYS "20"

/* One local foreign key.  DDL that the node has missed may give it another OID. */
typedef struct Remembered
{
	Oid			referenced;
	Oid			referencing;
	char	   *name;
	List	   *identities;		/* lists of attribute numbers: the whole row, and then the other keys */
	char	   *fingerprints;	/* an int8[] */
} Remembered;

static bool accepted = false;
static List *marked_tables;

void
missed_keys_set_accepted(bool are_accepted)
{
	accepted = are_accepted;
}

/* ---- fingerprints ---- */

/* NIL unless the index is unique, has only columns that are never null, and shares none with the key. */
static List *
columns_of_other_key(Relation table, Oid index_id, const ForeignKey *key)
{
	Relation	index = index_open(index_id, AccessShareLock);
	bool		identifies = index->rd_index->indisunique && index->rd_index->indisvalid &&
		RelationGetIndexPredicate(index) == NIL;
	List	   *columns = NIL;

	for (int i = 0; identifies && i < index->rd_index->indnkeyatts; i++)
	{
		AttrNumber	column = index->rd_index->indkey.values[i];

		identifies = column > 0 && TupleDescAttr(RelationGetDescr(table), column - 1)->attnotnull;
		for (int j = 0; j < key->count; j++)
			identifies &= key->to[j] != column;
		columns = lappend_int(columns, column);
	}
	index_close(index, AccessShareLock);
	return identifies ? columns : NIL;
}

static List *
identities_of(Relation table, const ForeignKey *key)
{
	List	   *identities = list_make1(NIL);
	ListCell   *cell;

	for (int column = 1; column <= RelationGetNumberOfAttributes(table); column++)
		if (!TupleDescAttr(RelationGetDescr(table), column - 1)->attisdropped)
			linitial(identities) = lappend_int(linitial(identities), column);
	foreach(cell, RelationGetIndexList(table))
	{
		List	   *columns = columns_of_other_key(table, lfirst_oid(cell), key);

		if (columns != NIL)
			identities = lappend(identities, columns);
	}
	return identities;
}

/* The local row's key, as text. */
static char *
local_key(const ForeignKey *key)
{
	StringInfoData sql;

	initStringInfo(&sql);
	for (int i = 0; i < key->count; i++)
		appendStringInfo(&sql, "%sf.%s", i == 0 ? "ROW(" : ", ",
						 quote_identifier(get_attname(key->referencing, key->from[i], false)));
	appendStringInfoString(&sql, ")::text");
	return sql.data;
}

/* A column that has been dropped since is left out, which gives another fingerprint. */
static char *
fingerprint(const ForeignKey *key, const List *columns)
{
	StringInfoData sql;
	ListCell   *cell;

	initStringInfo(&sql);
	appendStringInfo(&sql, "hashtextextended(ROW(%s", local_key(key));
	foreach(cell, columns)
		if (OidIsValid(get_atttype(key->referenced, (AttrNumber) lfirst_int(cell))))
			appendStringInfo(&sql, ", p.%s", quote_identifier(get_attname(key->referenced, lfirst_int(cell), false)));
	appendStringInfoString(&sql, ")::text COLLATE \"C\", 0)");
	return sql.data;
}

/* ---- before the copy ---- */

static Remembered *
remember_key(Relation table, const ForeignKey *key)
{
	Remembered *remembered = palloc(sizeof(Remembered));
	StringInfoData query;
	SqlResult	result;
	ListCell   *cell;

	*remembered = (Remembered) {key->referenced, key->referencing, pstrdup(NameStr(key->name)), identities_of(table, key)};
	initStringInfo(&query);
	appendStringInfoString(&query, "SELECT ARRAY(SELECT DISTINCT unnest(ARRAY[");
	foreach(cell, remembered->identities)
		appendStringInfo(&query, "%s%s", foreach_current_index(cell) > 0 ? ", " : "", fingerprint(key, lfirst(cell)));
	appendStringInfo(&query, "]) %s)", join_with_referenced_rows(key));
	result = sql_execute(query.data, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT});
	remembered->fingerprints = sql_text(&result, 0, 0);
	return remembered;
}

static void
note_if_marked(Oid relid)
{
	if (relation_is_marked(relid))
		marked_tables = lappend_oid(marked_tables, relid);
}

List *
missed_keys_remember(void)
{
	List	   *remembered = NIL;
	ListCell   *cell;
	ListCell   *key;

	marked_tables = NIL;
	if (accepted || database_is_replicated())
		return NIL;
	if (replicated_tables_exist())
		replicated_tables_visit(note_if_marked);

	/* A server that rejoins has skipped part of the log too. */
	foreach(cell, former_tables_remembered())
	{
		const FormerCopy *copy = lfirst(cell);

		if (former_table_is_only_older(copy->table_id, copy->relid))
			marked_tables = list_append_unique_oid(marked_tables, copy->relid);
	}
	foreach(cell, marked_tables)
	{
		Relation	table = try_table_open(lfirst_oid(cell), AccessShareLock);

		if (table == NULL)
			continue;
		if (local_keys_of(table) != NIL)
		{
			LockRelationOid(lfirst_oid(cell), AccessExclusiveLock);
			foreach(key, local_keys_of(table))
				remembered = lappend(remembered, remember_key(table, lfirst(key)));
		}
		table_close(table, NoLock);
	}
	return remembered;
}

/* ---- after the copy ---- */

static void
check_key(const Remembered *remembered, const ForeignKey *key)
{
	Oid			type = TEXTOID;
	Datum		fingerprints = CStringGetTextDatum(remembered->fingerprints);
	StringInfoData query;
	SqlResult	result;
	ListCell   *cell;

	initStringInfo(&query);
	appendStringInfo(&query, "WITH known AS MATERIALIZED (SELECT unnest($1::int8[]) AS hash)"
					 " SELECT count(*), array_to_string((array_agg(key ORDER BY key))[:" SHOWN_KEYS "], ', ')"
					 " FROM (SELECT DISTINCT %s AS key %s", local_key(key), join_with_referenced_rows(key));
	foreach(cell, remembered->identities)
		appendStringInfo(&query, " AND NOT EXISTS (SELECT FROM known WHERE hash = %s)", fingerprint(key, lfirst(cell)));
	appendStringInfoString(&query, ") AS changed");
	result = sql_execute(query.data, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT,
						 .parameters = {1, &type, &fingerprints}});
	if (sql_number(&result, 0, 0) > 0)
		ereport(ERROR,
				(errcode(ERRCODE_FOREIGN_KEY_VIOLATION), errname(ERRNAME_KEY_REUSED),
				 errmsg("local table %s references rows of %s that may have been deleted and replaced",
						qualified_name_of(key->referencing), qualified_name_of(key->referenced)),
				 errdetail_log("Values of foreign key \"%s\" whose rows have changed: %s, beginning with %s.",
							   remembered->name, sql_text(&result, 0, 0), sql_text(&result, 0, 1)),
				 errhint("The server log names the keys. Delete the local rows whose owners are gone, and then "
						 "call quorum.resync(keep_references => true).")));
}

/* The table or the key may be gone by now, or the referencing table may be marked too. */
void
missed_keys_check(const List *remembered)
{
	ListCell   *cell;
	ListCell   *each;

	foreach(cell, remembered)
	{
		const Remembered *old = lfirst(cell);
		Relation	table = relation_is_marked(old->referenced) ? table_open(old->referenced, NoLock) : NULL;

		if (table == NULL)
			continue;
		foreach(each, local_keys_of(table))
		{
			const ForeignKey *key = lfirst(each);

			if (key->referencing == old->referencing && strcmp(NameStr(key->name), old->name) == 0)
				check_key(old, key);
		}
		table_close(table, NoLock);
	}
}
