/*
 * replaced_data.c
 *	  What quorum.replicate_database() would destroy on the other nodes; see the header.
 *
 * A node loses nothing if its rows are a subset of this node's, counting duplicates.  Both sides sort
 * the hashes of their rows, and this node walks through the two lists.
 *
 * Locks: ACCESS SHARE on the compared tables, here and on the other nodes.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/tuplestore.h"

#include "api/replicate/replaced_data.h"
#include "base/catalog/local_objects.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "ipc/proposals/turn.h"
#include "log/rows/table_rows.h"
#include "replica/verify/verify_large_objects.h"
#include "transaction/remote/held_peers.h"

#define FETCHED_ROWS 10000

PG_FUNCTION_INFO_V1(quorum_row_hashes);

typedef struct Hashes
{
	int64	   *values;
	Size		count;
	Size		capacity;
} Hashes;

typedef struct OtherNode
{
	const char *name;
	PeerConnection *peer;
	StringInfo	losses;			/* of all nodes, a sentence on each line */
} OtherNode;

/* ---- the rows of one node ---- */

List *
replaced_data_tables(void)
{
	List	   *own_schemas = local_schemas();
	List	   *relids = NIL;
	ListCell   *cell;

	foreach(cell, internal_query_texts("SELECT c.oid FROM pg_class AS c"
									   " JOIN pg_depend AS d ON d.classid = c.tableoid AND d.objid = c.oid"
									   " WHERE d.deptype = 'e' AND c.relkind = 'r' AND c.relpersistence = 'p'"
									   " AND c.relnamespace <> 'quorum'::regnamespace ORDER BY c.oid",
									   0, NULL, NULL))
	{
		Oid			relid = atooid(lfirst(cell));

		if (!table_keeps_rows_local(relid) && !object_is_local(RelationRelationId, relid) &&
			!list_member_oid(own_schemas, get_rel_namespace(relid)))
			relids = lappend_oid(relids, relid);
	}
	return relids;
}

static bool
add_hash(void *context, const TableRow *row)
{
	Hashes	   *hashes = context;

	if (hashes->count == hashes->capacity)
	{
		hashes->capacity *= 2;
		hashes->values = repalloc_huge(hashes->values, hashes->capacity * sizeof(int64));
	}
	hashes->values[hashes->count++] = (int64) row->hash.low;
	return true;
}

static int
compare_hashes(const void *left, const void *right)
{
	int64		one = *(const int64 *) left;
	int64		other = *(const int64 *) right;

	return (one > other) - (one < other);
}

static Hashes
sorted_hashes(Oid relid)
{
	Relation	relation = table_open(relid, AccessShareLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	Hashes		hashes = {palloc(FETCHED_ROWS * sizeof(int64)), 0, FETCHED_ROWS};

	(void) table_rows_visit(relation, snapshot, 0, add_hash, &hashes);
	UnregisterSnapshot(snapshot);
	table_close(relation, NoLock);
	qsort(hashes.values, hashes.count, sizeof(int64), compare_hashes);
	return hashes;
}

Datum
quorum_row_hashes(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	Oid			relid = PG_GETARG_OID(0);
	bool		is_null = false;
	Hashes		hashes;

	if (get_rel_relkind(relid) != RELKIND_RELATION ||
		!OidIsValid(getExtensionOfObject(RelationRelationId, relid)))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("relation with OID %u is not a table of an extension", relid)));
	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	hashes = sorted_hashes(relid);
	for (Size i = 0; i < hashes.count; i++)
	{
		Datum		value = Int64GetDatum(hashes.values[i]);

		CHECK_FOR_INTERRUPTS();
		tuplestore_putvalues(result->setResult, result->setDesc, &value, &is_null);
	}
	return (Datum) 0;
}

/* ---- asking another node ---- */

static bool
has_result(const OtherNode *node, const char *query)
{
	return peer_query(node->peer, query, 0, NULL)->row_count > 0;
}

static uint64
count_rows_only_there(const OtherNode *node, Oid relid, const char *oid_there)
{
	Hashes		here = sorted_hashes(relid);
	Size		next = 0;
	uint64		count = 0;
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum row hashes",
												  ALLOCSET_DEFAULT_SIZES);
	int			fetched;

	(void) peer_query(node->peer, "BEGIN READ ONLY", 0, NULL);
	(void) peer_query(node->peer, "DECLARE hashes CURSOR FOR SELECT * FROM quorum.row_hashes($1)", 1, &oid_there);
	do
	{
		MemoryContext old_context = MemoryContextSwitchTo(context);
		PeerResult *there = peer_query(node->peer, "FETCH " CppAsString2(FETCHED_ROWS) " FROM hashes", 0, NULL);

		fetched = there->row_count;
		for (int i = 0; i < fetched; i++)
		{
			int64		hash = strtoi64(there->rows[i][0], NULL, 10);

			while (next < here.count && here.values[next] < hash)
				next++;
			if (next < here.count && here.values[next] == hash)
				next++;			/* each row here stands for only one row there */
			else
				count++;
		}
		MemoryContextSwitchTo(old_context);
		MemoryContextReset(context);
	} while (fetched == FETCHED_ROWS);
	(void) peer_query(node->peer, "COMMIT", 0, NULL);
	MemoryContextDelete(context);
	pfree(here.values);
	return count;
}

static void
note_loss(const OtherNode *node, const char *what, const char *how)
{
	appendStringInfo(node->losses, "%sNode \"%s\" has %s, which this node %s.",
					 node->losses->len > 0 ? "\n" : "", node->name, what, how);
}

/* By OID from here on, because the peer's role need not have USAGE on the schema. */
static const char used_table_query[] =
	"SELECT c.oid FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace"
	" WHERE n.nspname = $1 AND c.relname = $2 AND pg_catalog.pg_relation_size(c.oid) > 0";

static void
compare_table(const OtherNode *node, Oid relid)
{
	const char *names[2] = {get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid)};
	PeerResult *table = peer_query(node->peer, used_table_query, 2, names);
	uint64		count;

	if (table->row_count == 0)
		return;
	count = count_rows_only_there(node, relid, table->rows[0][0]);
	if (count > 0)
		note_loss(node, psprintf(UINT64_FORMAT " %s in table %s", count, count == 1 ? "row" : "rows",
								 quote_qualified_identifier(names[0], names[1])),
				  "lacks or has with other values");
}

static void
compare_large_objects(const OtherNode *node)
{
	LargeObjectComparison found;

	if (!has_result(node, "SELECT 1 FROM pg_catalog.pg_largeobject_metadata LIMIT 1"))
		return;
	found = large_objects_compare(node->peer);
	if (found.only_there.count > 0)
		note_loss(node, large_objects_describe(&found.only_there), "lacks");
	if (found.different.count > 0)
		note_loss(node, large_objects_describe(&found.different), "has with other contents or privileges");
}

static void
name_node(void *name)
{
	errcontext("while comparing data with node \"%s\"", (const char *) name);
}

static void
compare_node(const OtherNode *node, bool must_be_current)
{
	ErrorContextCallback context = {error_context_stack, name_node, unconstify(char *, node->name)};
	ListCell   *cell;

	error_context_stack = &context;

	/* A node that lags may have a table under an earlier name, and would seem not to have it. */
	if (must_be_current)
		(void) peer_query(node->peer, psprintf("SELECT quorum.wait_for(" UINT64_FORMAT ")", turn_applied_index()),
						  0, NULL);
	compare_large_objects(node);
	foreach(cell, replaced_data_tables())
		compare_table(node, lfirst_oid(cell));
	error_context_stack = context.previous;
}

static void
compare_member(const MemberState *member, bool must_be_current, StringInfo losses)
{
	OtherNode	node = {member->node_name, NULL, losses};
	char	   *why_not = NULL;

	node.peer = peer_connect(member->conninfo, NULL, psprintf("node \"%s\"", node.name), &why_not);
	if (node.peer == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot compare large objects and tables of extensions with node \"%s\"", node.name),
				 errdetail_internal("%s", why_not),
				 errhint("Start that node. quorum.replicate_database(overwrite => true) instead has all other "
						 "nodes set such data aside, without comparing it.")));
	compare_node(&node, must_be_current);
	peer_close(node.peer);
}

void
replaced_data_check(bool must_be_current)
{
	StringInfoData losses;
	ListCell   *cell;

	initStringInfo(&losses);
	foreach(cell, other_data_nodes())
		compare_member(((PeerCall *) lfirst(cell))->member, must_be_current, &losses);
	if (losses.len > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("replicating the database would discard data on other nodes"),
				 errdetail_internal("%s", losses.data),
				 errhint("If another node has the current data, make the call there. If each node is to keep its "
						 "own rows in a table, call quorum.keep_rows_local(). Otherwise copy what you need to "
						 "this node, and call quorum.replicate_database(overwrite => true), which sets the rest aside.")));
}
