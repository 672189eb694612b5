/*
 * former_names.c
 *	  Checks at COMMIT what has become of the names of the marked tables that a transaction changed.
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
#include "base/util/relation_name.h"
#include "schema/marked_tables/former_names.h"

/* A table's name before the transaction first changed it. */
typedef struct FormerName
{
	Oid			relid;
	char	   *schema_name;
	char	   *table_name;
} FormerName;

/* In TopTransactionContext of that transaction. */
static List *names = NIL;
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
		names = NIL;
	noted_in = LOCAL_XID(MyProc);
	foreach(cell, record->marked_tables)
	{
		const ReplicatedTable *table = replicated_table_by_id(((DdlTable *) lfirst(cell))->table_id);

		if (table != NULL)
			note_table(table->relid);
	}
}

static void
check_name(const FormerName *name)
{
	Oid			relid = relation_in_schema(name->schema_name, name->table_name);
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
}
