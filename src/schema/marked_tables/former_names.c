/*
 * former_names.c
 *	  Checks at COMMIT what has become of the names of the marked tables that a transaction changed,
 *	  and of the names of their functions that it dropped.
 *
 * Only the result counts, so it does not matter which statements moved a name, or which were rolled back.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/compat.h"
#include "schema/marked_tables/former_names.h"
#include "tables/definitions/table_functions.h"

/* A table's name before the transaction first changed it. */
typedef struct FormerName
{
	Oid			relid;
	char	   *schema_name;
	char	   *table_name;
} FormerName;

/* The name of a function that the transaction has dropped on all nodes, and that quoted bodies still call. */
typedef struct FormerFunction
{
	Oid			schema;
	char	   *name;
	List	   *callers;		/* the OIDs of marked and suspended tables */
	List	   *shared;			/* the OIDs of the functions with that name, after the last shared statement */
} FormerFunction;

/* In TopTransactionContext of that transaction. */
static List *names = NIL;
static List *functions = NIL;
static LocalTransactionId noted_in = InvalidLocalTransactionId;

static void
note_table(Oid relid)
{
	MemoryContext old_context;
	FormerName *name;
	ListCell   *cell;

	foreach(cell, names)
		if (((FormerName *) lfirst(cell))->relid == relid)
			return;
	old_context = MemoryContextSwitchTo(TopTransactionContext);
	name = palloc(sizeof(FormerName));
	*name = (FormerName) {relid, get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid)};

	/* A table that the user does not own is not locked, and may be gone. */
	if (name->schema_name != NULL && name->table_name != NULL)
		names = lappend(names, name);
	MemoryContextSwitchTo(old_context);
}

void
former_names_note(const DdlRecord *record)
{
	ListCell   *cell;

	if (noted_in != LOCAL_XID(MyProc))
		names = functions = NIL;
	noted_in = LOCAL_XID(MyProc);
	foreach(cell, record->marked_tables)
	{
		const ReplicatedTable *table = replicated_table_by_id(((DdlTable *) lfirst(cell))->table_id);

		if (table != NULL)
			note_table(table->relid);
	}
}

static FormerFunction *
find_function(Oid schema, const char *name)
{
	ListCell   *cell;

	foreach(cell, noted_in == LOCAL_XID(MyProc) && name != NULL ? functions : NIL)
		if (((FormerFunction *) lfirst(cell))->schema == schema && strcmp(((FormerFunction *) lfirst(cell))->name, name) == 0)
			return lfirst(cell);
	return NULL;
}

void
former_names_note_function(Oid function)
{
	FormerFunction *former = find_function(get_func_namespace(function), get_func_name(function));
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);

	if (former != NULL)
		former->shared = list_concat(former->shared, functions_named(former->schema, former->name));
	MemoryContextSwitchTo(old_context);
}

void
former_names_note_drop(Oid function)
{
	List	   *callers = table_functions_callers(table_functions_in_use(), function);
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);
	FormerFunction *former = palloc(sizeof(FormerFunction));

	Assert(noted_in == LOCAL_XID(MyProc));
	*former = (FormerFunction) {get_func_namespace(function), get_func_name(function), list_copy(callers)};
	if (callers != NIL && former->name != NULL && find_function(former->schema, former->name) == NULL)
		functions = lappend(functions, former);
	MemoryContextSwitchTo(old_context);
	former_names_note_function(function);
}

List *
former_names_callers(List *new_name)
{
	char	   *name;
	Oid			schema;
	const FormerFunction *former;

	if (noted_in != LOCAL_XID(MyProc) || functions == NIL)
		return NIL;
	schema = QualifiedNameGetCreationNamespace(new_name, &name);
	former = find_function(schema, name);
	return former != NULL ? list_copy(former->callers) : NIL;
}

/* A function that got the name by another statement, or in a later transaction, would exist on this node alone. */
static void
check_function(const FormerFunction *former)
{
	List	   *present = functions_named(former->schema, former->name);
	ListCell   *cell;

	foreach(cell, present == NIL || list_difference_oid(present, former->shared) != NIL ? former->callers : NIL)
		if (relation_is_marked(lfirst_oid(cell)))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot drop a function of replicated table \"%s\"", get_rel_name(lfirst_oid(cell))),
					 errdetail("Another function of the table names \"%s\" in its body.", former->name),
					 errhint("Run CREATE FUNCTION with that name in the same transaction, or first remove the name "
							 "from the body.")));
}

static void
check_name(const FormerName *name)
{
	Oid			relid = get_relname_relid(name->table_name, get_namespace_oid(name->schema_name, true));
	char		kind = get_rel_relkind(relid);

	/* A view under the old name is how applications are kept working after a rename. */
	if (kind != RELKIND_RELATION && kind != RELKIND_PARTITIONED_TABLE && kind != RELKIND_FOREIGN_TABLE)
		return;
	if (relid == name->relid || replicated_table_by_relid(relid) != NULL || relation_has_replicated_schema(relid))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot give the name of replicated table \"%s\" to a local table", name->table_name),
			 errdetail("The other nodes would be left without a table of that name."),
			 errhint("Call quorum.replicate() for the new table before you exchange the names, or reload the "
					 "table with TRUNCATE and INSERT. To make it local, call quorum.unreplicate().")));
}

pg_attribute_hot void
former_names_xact(XactEvent event)
{
	ListCell   *cell;

	if (event != XACT_EVENT_PRE_COMMIT || noted_in != LOCAL_XID(MyProc))
		return;
	foreach(cell, names)
		check_name(lfirst(cell));
	foreach(cell, functions)
		check_function(lfirst(cell));
}
