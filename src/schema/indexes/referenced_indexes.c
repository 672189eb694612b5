/*
 * referenced_indexes.c
 *	  Changes which index a foreign key depends on; see the header.
 *
 * Locks: those that the statement is about to take on the referenced table.  Like REINDEX CONCURRENTLY,
 * this changes a foreign key without a lock on the referencing one.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "nodes/parsenodes.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/lsyscache.h"

#include "base/catalog/local_objects.h"
#include "base/util/internal_query.h"
#include "schema/common/schema_tables.h"
#include "schema/indexes/referenced_indexes.h"

/* ---- moving ---- */

/* The constraints that PostgreSQL has derived for partitions get the index of their partition. */
#define MOVE_FORMAT \
	"WITH RECURSIVE family (oid) AS (SELECT %u::oid" \
	"  UNION SELECT k.oid FROM pg_constraint AS k JOIN family ON conparentid = family.oid)," \
	" tree (oid) AS (SELECT %u::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = tree.oid)," \
	" moves AS (SELECT oid AS key, conindid AS source, indexrelid AS target" \
	"  FROM family JOIN pg_constraint USING (oid) JOIN pg_index ON indrelid = confrelid" \
	"  WHERE indexrelid IN (TABLE tree) AND indexrelid <> conindid)," \
	" dependencies AS (UPDATE pg_depend SET refobjid = target FROM moves" \
	"  WHERE (classid, objid, refclassid, refobjid) = ('pg_constraint'::regclass, key, 'pg_class'::regclass, source))," \
	" triggers AS (UPDATE pg_trigger SET tgconstrindid = target FROM moves" \
	"  WHERE (tgconstraint, tgconstrindid) = (key, source))" \
	" UPDATE pg_constraint SET conindid = target FROM moves WHERE oid = key"

/* Takes the result of a query for pairs of a foreign key and its new index. */
static void
move_keys(void *pairs)
{
	for (int i = 0; i < list_length(pairs); i += 2)
	{
		internal_query_run(psprintf(MOVE_FORMAT, atooid(list_nth(pairs, i)), atooid(list_nth(pairs, i + 1))));
		CommandCounterIncrement();
	}
}

void
referenced_indexes_follow_parent(Oid index)
{
	schema_do_own_work(move_keys,
					   internal_query_texts("SELECT oid, conindid FROM pg_constraint WHERE contype = 'f'"
											" AND conparentid = 0 AND conindid IN (SELECT pg_partition_ancestors($1))",
											OID_PARAMETER(index)));
}

/* ---- before a drop ---- */

/*
 * $1 has the indexes that go, and $2 the effects.  Those have only names, so a key stays where it is if its
 * name may mean another constraint.  The conditions on `other` are those of a new foreign key.
 */
static const char misplaced_keys_query[] =
	"SELECT k.oid, min(other.indexrelid) FROM pg_constraint AS k JOIN pg_index AS other ON indrelid = confrelid,"
	" LATERAL (SELECT strpos(E'\\n' || $2, E'\\n-' || conname || E'\\n') > 0) AS origin (has_dropped)"
	" WHERE contype = 'f' AND conparentid = 0"
	" AND confrelid IN (SELECT indrelid FROM pg_index WHERE indexrelid = ANY ($1))"
	" AND (conindid = ANY ($1)) <> has_dropped AND (other.indexrelid = ANY ($1)) = has_dropped"
	" AND NOT (has_dropped AND EXISTS (SELECT FROM pg_constraint AS namesake WHERE conname = k.conname"
	"  AND oid <> k.oid AND conparentid = 0 AND k.confrelid IN (conrelid, confrelid)))"
	" AND indisunique AND indimmediate AND indisvalid AND indpred IS NULL"
	" AND indnkeyatts = cardinality(confkey) AND (indkey::int2[])[0:indnkeyatts - 1] @> confkey"
	" AND NOT EXISTS (SELECT FROM pg_seclabel WHERE provider = '" LOCAL_OBJECT_PROVIDER "'"
	"  AND classoid = 'pg_class'::regclass AND objoid = other.indexrelid)"
	" GROUP BY k.oid";

static void
before_dropping(const List *indexes, const char *effects)
{
	ArrayBuildState *going = initArrayResult(OIDOID, CurrentMemoryContext, false);
	bool		may_have_keys = effects[0] != '\0';
	ListCell   *cell;
	ListCell   *index;

	foreach(cell, indexes)
		foreach(index, OidIsValid(lfirst_oid(cell)) ? find_all_inheritors(lfirst_oid(cell), NoLock, NULL) : NIL)
		{
			going = accumArrayResult(going, ObjectIdGetDatum(lfirst_oid(index)), false, OIDOID, CurrentMemoryContext);
			may_have_keys |= get_index_ref_constraints(lfirst_oid(index)) != NIL;
		}
	if (going->nelems > 0 && may_have_keys)
		schema_do_own_work(move_keys,
						   internal_query_texts(misplaced_keys_query, 2, (Oid[]) {OIDARRAYOID, TEXTOID},
												(Datum[]) {makeArrayResult(going, CurrentMemoryContext),
												CStringGetTextDatum(effects)}));
}

void
referenced_indexes_release(Oid index)
{
	before_dropping(list_make1_oid(index), "");
}

static Oid
index_of_constraint(const RangeVar *table, const char *name)
{
	Oid			relid = RangeVarGetRelid(table, NoLock, true);

	return OidIsValid(relid) ? get_constraint_index(get_relation_constraint_oid(relid, name, true)) : InvalidOid;
}

static List *
indexes_dropped_by(Node *statement)
{
	List	   *indexes = NIL;
	ListCell   *cell;

	if (IsA(statement, DropStmt) && ((DropStmt *) statement)->removeType == OBJECT_INDEX)
		foreach(cell, ((DropStmt *) statement)->objects)
			indexes = lappend_oid(indexes, RangeVarGetRelid(makeRangeVarFromNameList(lfirst(cell)), NoLock, true));
	if (IsA(statement, AlterTableStmt))
		foreach(cell, ((AlterTableStmt *) statement)->cmds)
			if (lfirst_node(AlterTableCmd, cell)->subtype == AT_DropConstraint)
				indexes = lappend_oid(indexes, index_of_constraint(((AlterTableStmt *) statement)->relation,
																   lfirst_node(AlterTableCmd, cell)->name));
	return indexes;
}

void
referenced_indexes_before_statement(Node *statement, const char *effects)
{
	ListCell   *cell;

	foreach(cell, indexes_dropped_by(statement))
	{
		Oid			table = IndexGetRelation(lfirst_oid(cell), true);

		if (!OidIsValid(table))
			continue;
		LockRelationOid(table, AccessExclusiveLock);
		if (get_rel_relkind(table) == RELKIND_PARTITIONED_TABLE)
			(void) find_all_inheritors(table, AccessExclusiveLock, NULL);
	}

	/* Until now, REINDEX CONCURRENTLY could give the indexes other OIDs. */
	before_dropping(indexes_dropped_by(statement), effects);
}
