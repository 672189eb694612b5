/*
 * read_prediction.c
 *	  See read_prediction.h.
 *
 * The search follows pg_depend.  The body of a function is mostly opaque to PostgreSQL, so it is
 * split into words, and each word is taken for the name of a relation or function in any schema.
 * That works for every language, and for most dynamic SQL.
 *
 * In READ COMMITTED, each query of a VOLATILE function has a new snapshot and can wait for itself,
 * so the tables that such a function names do not count.
 *
 * Locks: only on catalogs, while they are read.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_language.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_trigger.h"
#include "commands/prepare.h"
#include "miscadmin.h"
#include "parser/parsetree.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/fmgroids.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_tables.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/compat_query.h"
#include "base/util/relcache_callbacks.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/reads/read_prediction.h"

/* How an object is used. */
#define FIXED_EVERYWHERE 0x01	/* no function can get a new snapshot */
#define FIXED_HERE		 0x02	/* the code that names the object cannot */
#define WRITTEN			 0x04	/* a relation's triggers, constraints and defaults run too */

typedef struct ObjectUse
{
	Oid			catalog;
	Oid			object;
	uint32		flags;
} ObjectUse;

typedef struct Prediction
{
	ObjectUse	use;			/* hash key */
	bool		may_read;
} Prediction;

typedef struct FunctionOfHash
{
	uint32		hash;			/* hash key */
	Oid			function;
} FunctionOfHash;

static HTAB *predictions = NULL;
static bool predictions_are_valid = false;
static HTAB *functions = NULL;

static bool object_may_read(Oid catalog, Oid object, uint32 flags);

/* ---- source text ---- */

static bool
is_word_byte(char byte)
{
	return isalnum((unsigned char) byte) || byte == '_' || IS_HIGHBIT_SET(byte);
}

/* Stores the next identifier, and returns the position after it, or NULL if there is none. */
static const char *
next_word(const char *text, const char *end, NameData *word)
{
	int			length = 0;

	memset(word, 0, sizeof(NameData));
	for (; text < end && !is_word_byte(*text); text++)
	{
		const char *closing = *text != '"' ? NULL : memchr(text + 1, '"', Min(end - text - 1, NAMEDATALEN));

		if (closing != NULL)
		{
			memcpy(NameStr(*word), text + 1, closing - text - 1);
			return closing + 1;
		}
	}
	for (; text < end && is_word_byte(*text); text++)
		if (length < NAMEDATALEN - 1)
			NameStr(*word)[length++] = (char) pg_ascii_tolower(*text);
	return length > 0 ? text : NULL;
}

static bool
named_function_may_read(const NameData *name, uint32 flags)
{
	CatCList   *list = SearchSysCacheList1(PROCNAMEARGSNSP, NameGetDatum(name));
	bool		may_read = false;

	for (int i = 0; i < list->n_members && !may_read; i++)
		may_read = object_may_read(ProcedureRelationId, ((Form_pg_proc) GETSTRUCT(&list->members[i]->tuple))->oid, flags);
	ReleaseSysCacheList(list);
	return may_read;
}

/* The extension's tables have common words for names, so they count only after "quorum.". */
static bool
named_relation_may_read(const NameData *name, bool follows_quorum, uint32 flags)
{
	ScanKeyData key;
	ListCell   *cell;

	ScanKeyInit(&key, Anum_pg_class_relname, BTEqualStrategyNumber, F_NAMEEQ, NameGetDatum(name));
	foreach(cell, catalog_scan(RelationRelationId, ClassNameNspIndexId, NULL, 1, &key))
	{
		Form_pg_class relation = (Form_pg_class) GETSTRUCT((HeapTuple) lfirst(cell));
		const char *schema = get_namespace_name(relation->relnamespace);

		if (schema != NULL && (follows_quorum || strcmp(schema, "quorum") != 0) &&
			object_may_read(RelationRelationId, relation->oid, flags))
			return true;
	}
	return false;
}

static bool
text_may_read(const char *text, size_t length, uint32 flags)
{
	static const char *const writing[] = {"insert", "update", "delete", "merge", "copy", "refresh"};
	const char *end = text + length;
	bool		follows_quorum = false;
	NameData	word;

	while ((text = next_word(text, end, &word)) != NULL)
	{
		CHECK_FOR_INTERRUPTS();
		while (text < end && isspace((unsigned char) *text))
			text++;
		if (text < end && *text == '(' && named_function_may_read(&word, flags))
			return true;
		if ((flags & FIXED_HERE) == 0)
			continue;
		if (strcmp(NameStr(word), "execute") == 0 || named_relation_may_read(&word, follows_quorum, flags))
			return true;
		for (int i = 0; i < lengthof(writing); i++)
			if (strcmp(NameStr(word), writing[i]) == 0)
				flags |= WRITTEN;
		follows_quorum = strcmp(NameStr(word), "quorum") == 0;
	}
	return false;
}

/* ---- objects ---- */

static bool
dependency_may_read(Oid catalog, Oid object, uint32 flags)
{
	const ObjectAddress address = {catalog, object, 0};
	ListCell   *cell;

	foreach(cell, catalog_scan_dependencies(&address))
	{
		Form_pg_depend used = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));

		if ((used->refclassid == ProcedureRelationId ||
			 (used->refclassid == RelationRelationId && (flags & FIXED_HERE) != 0)) &&
			object_may_read(used->refclassid, used->refobjid, flags & ~WRITTEN))
			return true;
	}
	return false;
}

static bool
function_may_read(Oid function, uint32 flags)
{
	HeapTuple	tuple;
	Form_pg_proc form;
	char	   *source = NULL;
	bool		is_null;
	bool		runs_given_query;

	if (function_is_trusted(GetSysCacheHashValue1(PROCOID, ObjectIdGetDatum(function))) ||
		!HeapTupleIsValid(tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function))))
		return false;
	form = (Form_pg_proc) GETSTRUCT(tuple);
	if ((flags & FIXED_EVERYWHERE) != 0 || form->provolatile != PROVOLATILE_VOLATILE)
		flags |= FIXED_HERE;
	if (form->prolang != ClanguageId && form->prolang != INTERNALlanguageId)
		source = TextDatumGetCString(SysCacheGetAttr(PROCOID, tuple, Anum_pg_proc_prosrc, &is_null));

	/* A guess that fits crosstab() and connectby(). */
	runs_given_query = form->prolang == ClanguageId && form->proretset && form->provolatile == PROVOLATILE_STABLE;
	ReleaseSysCache(tuple);

	/* Aggregates, and bodies in standard SQL, have dependencies in place of a text. */
	return runs_given_query || (source != NULL && text_may_read(source, strlen(source), flags)) ||
		dependency_may_read(ProcedureRelationId, function, flags);
}

static bool
runs_with_relation(Oid catalog, uint32 flags)
{
	if (catalog == RewriteRelationId || catalog == PolicyRelationId)
		return true;
	return (flags & WRITTEN) != 0 &&
		(catalog == TriggerRelationId || catalog == ConstraintRelationId || catalog == AttrDefaultRelationId);
}

static bool
relation_may_read(Oid relid, uint32 flags)
{
	ScanKeyData keys[2];
	ListCell   *cell;

	if ((flags & FIXED_HERE) != 0 && replicated_table_by_relid(relid) != NULL)
		return true;
	if ((flags & WRITTEN) == 0 && get_rel_relkind(relid) == RELKIND_MATVIEW)
		return false;
	ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(RelationRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(relid));
	foreach(cell, catalog_scan(DependRelationId, DependReferenceIndexId, NULL, 2, keys))
	{
		Form_pg_depend part = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));

		/* A normal dependency comes from an object of another relation. */
		if (part->deptype != DEPENDENCY_NORMAL && runs_with_relation(part->classid, flags) &&
			dependency_may_read(part->classid, part->objid, flags))
			return true;
	}
	return false;
}

pg_attribute_hot static bool
object_may_read(Oid catalog, Oid object, uint32 flags)
{
	const ObjectUse use = {catalog, object, catalog == ProcedureRelationId ? flags & FIXED_EVERYWHERE : flags};
	Prediction *prediction;
	bool		found;

	if (object < FirstNormalObjectId)
		return false;
	prediction = hash_search(predictions, &use, HASH_ENTER, &found);
	if (found)
		return prediction->may_read;
	prediction->may_read = false;	/* ends a cycle */
	PG_TRY();
	{
		check_stack_depth();
		prediction->may_read = catalog == ProcedureRelationId ?
			function_may_read(object, use.flags) : relation_may_read(object, use.flags);
	}
	PG_CATCH();
	{
		predictions_are_valid = false;
		PG_RE_THROW();
	}
	PG_END_TRY();
	return prediction->may_read;
}

/* ---- caches ---- */

static void
note_relation_change(Datum argument, Oid relid)
{
	predictions_are_valid = false;
}

static void
note_function_change(Datum argument, int cache_id, uint32 hash)
{
	predictions_are_valid = false;
}

static void
replace_table(HTAB **table, const char *name, Size key_size, Size entry_size)
{
	HASHCTL		control = {.keysize = key_size, .entrysize = entry_size};
	HTAB	   *old = *table;

	*table = hash_create(name, 64, &control, HASH_ELEM | HASH_BLOBS);
	hash_destroy(old);
}

/* Returns the flags of a statement.  The cache is emptied only here, never during a search. */
pg_attribute_hot static uint32
begin_search(bool is_parallel)
{
	static bool is_registered = false;

	if (!is_registered)
	{
		relcache_callback_add(note_relation_change);
		CacheRegisterSyscacheCallback(PROCOID, note_function_change, (Datum) 0);
		is_registered = true;
	}
	if (!predictions_are_valid)
		replace_table(&predictions, "pg_quorum read predictions", sizeof(ObjectUse), sizeof(Prediction));
	predictions_are_valid = true;
	return is_parallel || IsolationUsesXactSnapshot() ? FIXED_EVERYWHERE | FIXED_HERE : 0;
}

static void
load_functions(void)
{
	Relation	catalog = table_open(ProcedureRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	replace_table(&functions, "pg_quorum functions by hash", sizeof(uint32), sizeof(FunctionOfHash));
	ScanKeyInit(&key, Anum_pg_proc_oid, BTGreaterEqualStrategyNumber, F_OIDGE, ObjectIdGetDatum(FirstNormalObjectId));
	scan = systable_beginscan(catalog, ProcedureOidIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Oid			function = ((Form_pg_proc) GETSTRUCT(tuple))->oid;
		uint32		hash = GetSysCacheHashValue1(PROCOID, ObjectIdGetDatum(function));

		((FunctionOfHash *) hash_search(functions, &hash, HASH_ENTER, NULL))->function = function;
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* A plan lists its functions by the hash values of their OIDs.  InvalidOid if it is no user's. */
static Oid
function_of_hash(uint32 hash)
{
	const FunctionOfHash *entry = functions != NULL ? hash_search(functions, &hash, HASH_FIND, NULL) : NULL;

	if (entry == NULL && !function_is_trusted(hash))
	{
		load_functions();
		entry = hash_search(functions, &hash, HASH_FIND, NULL);
	}
	return entry != NULL ? entry->function : InvalidOid;
}

/* ---- statements ---- */

pg_attribute_hot bool
plan_may_read_late(const PlannedStmt *plan)
{
	uint32		flags = begin_search(plan->parallelModeNeeded);
	ListCell   *cell;

	foreach(cell, plan->invalItems)
	{
		const PlanInvalItem *item = lfirst_node(PlanInvalItem, cell);

		if (item->cacheId == PROCOID && object_may_read(ProcedureRelationId, function_of_hash(item->hashValue), flags))
			return true;
	}
	foreach_result_relation(index, plan)
		if (object_may_read(RelationRelationId, rt_fetch(index, plan->rtable)->relid, flags | WRITTEN))
			return true;
	return false;
}

bool
utility_may_read_late(const UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;
	uint32		flags = begin_search(false);
	const PreparedStatement *prepared;
	const char *text = call->query;
	int			location = call->statement->stmt_location;
	int			length = call->statement->stmt_len;

	if (IsA(statement, CopyStmt) && ((CopyStmt *) statement)->is_from)
		return object_may_read(RelationRelationId, RangeVarGetRelid(((CopyStmt *) statement)->relation, NoLock, true),
							   flags | WRITTEN);
	if (IsA(statement, ExecuteStmt))
	{
		prepared = FetchPreparedStatement(((ExecuteStmt *) statement)->name, false);
		if (prepared == NULL || prepared->plansource->raw_parse_tree == NULL)
			return false;
		text = prepared->plansource->query_string;
		location = prepared->plansource->raw_parse_tree->stmt_location;
		length = prepared->plansource->raw_parse_tree->stmt_len;
	}
	text = CleanQuerytext(text, &location, &length);
	return text_may_read(text, length, flags);
}
