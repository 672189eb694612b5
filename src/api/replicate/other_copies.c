/*
 * other_copies.c
 *	  Decides which other nodes may drop their database of a given name; see the header.
 *
 * The leader's copy of a local database replaces the others, but it need not be the one in use: a node
 * that joined as a physical copy has the database as it was then, and any switchover can make that
 * node the leader.  Rows cannot tell which copy is newer, so may_be_stale() looks at how each copy was
 * created and used.  Its evidence only ever prevents a deletion.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "api/replicate/other_copies.h"
#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "base/util/worker_step.h"
#include "schema/databases/database_job.h"
#include "transaction/remote/catalog_difference.h"
#include "transaction/remote/held_peers.h"

#define SLOT_TIMEOUT_MS 30000

/* Node IDs are assigned in the order of joins, so this node has created the cluster. */
#define FIRST_NODE_ID 1

/* One node's database of the name in question. */
typedef struct Copy
{
	uint32		node_id;
	const char *node_name;
	bool		is_reachable;
	bool		is_empty;		/* it exists, and was seen to be empty */
	const char *contents;		/* some of its objects, if it was seen to have any */
	const char *why_unknown;	/* why the node or the database could not be examined */
	Oid			oid;			/* InvalidOid if it does not exist, or the node is unreachable */
	bool		is_read_only;
	bool		is_written;
} Copy;

/* "quorumctl join" freezes its copies with this setting.  Before release 1.3, it left no trace. */
#define SELECT_DATABASE \
	"SELECT d.oid, EXISTS (SELECT FROM pg_catalog.pg_db_role_setting WHERE setdatabase = d.oid" \
	" AND setrole = 0 AND 'default_transaction_read_only=on' = ANY (setconfig))" \
	" FROM pg_catalog.pg_database AS d"

/* A physical copy starts without statistics, but so does any server after a crash. */
static const char written_query[] =
	"SELECT 1 FROM pg_catalog.pg_stat_all_tables WHERE n_tup_ins + n_tup_upd + n_tup_del > 0"
	" AND (relid >= 16384 AND schemaname <> 'pg_toast' AND schemaname <> 'quorum'"
	" OR relid = 'pg_catalog.pg_largeobject'::pg_catalog.regclass) LIMIT 1";

/* The data that schema_contents_query does not look for. */
static const char other_data_query[] =
	"SELECT pg_catalog.string_agg(name, ', ') FROM ("
	" SELECT 'large object ' || oid AS name FROM pg_catalog.pg_largeobject_metadata"
	" UNION ALL SELECT oid::pg_catalog.regclass::pg_catalog.text FROM pg_catalog.pg_class"
	" WHERE relkind = 'r' AND oid >= 16384 AND relpersistence <> 't'"
	" AND (relnamespace::pg_catalog.regnamespace::pg_catalog.text <> 'quorum'"
	" OR NOT EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'pg_quorum')) LIMIT 5) AS found";

/* ---- examining the copies ---- */

static Copy *
examine_other(const MemberState *member, const char *name)
{
	const char *target = psprintf("node \"%s\"", member->node_name);
	const char *all_schemas = "";
	char	   *why_not = NULL;
	PeerConnection *peer = peer_connect(member->conninfo, NULL, target, &why_not);
	Copy	   *copy = palloc(sizeof(Copy));
	char		hex[2 * NAMEDATALEN];
	PeerResult *found;

	/* A copy counts as written until it is seen not to be. */
	*copy = (Copy) {member->node_id, member->node_name, .why_unknown = why_not, .is_written = true};
	if (peer == NULL)
		return copy;
	copy->is_reachable = true;

	/* The name need not be valid in this database's encoding. */
	hex[hex_encode(name, strlen(name), hex)] = '\0';
	found = peer_query(peer, SELECT_DATABASE " WHERE encode(textsend(datname), 'hex') = $1",
					   1, (const char *[]) {hex});
	peer_close(peer);
	if (found->row_count == 0)
		return copy;
	copy->oid = atooid(found->rows[0][0]);
	copy->is_read_only = found->rows[0][1][0] == 't';

	peer = peer_connect_to(member->conninfo, NULL, name, target, &why_not);
	if (peer == NULL)
	{
		copy->why_unknown = why_not;
		return copy;
	}
	copy->contents = peer_query(peer, schema_contents_query, 1, &all_schemas)->rows[0][0];
	if (copy->contents == NULL)
		copy->contents = peer_query(peer, other_data_query, 0, NULL)->rows[0][0];
	copy->is_empty = copy->contents == NULL;
	copy->is_written = peer_query(peer, written_query, 0, NULL)->row_count > 0;
	peer_close(peer);
	return copy;
}

static bool
may_have_data(const Copy *copy)
{
	return copy->contents != NULL || copy->why_unknown != NULL;
}

/* A job, which can answer only with an error. */
static void
check_written(void)
{
	worker_begin_transaction();
	if (internal_query_value(written_query, 0, NULL, NULL) == NULL)
		ereport(ERROR, (errcode(ERRCODE_NO_DATA_FOUND), errmsg("the database has not been written")));
	worker_commit_transaction();
}

static Copy *
examine_own(const char *name)
{
	List	   *found = internal_query_texts(SELECT_DATABASE " WHERE datname = $1", TEXT_PARAMETER(name));
	Copy	   *copy = palloc0(sizeof(Copy));
	ErrorData  *error;

	if (found == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_DATABASE), errmsg("the database was dropped or renamed")));
	copy->node_id = shmem_node_id();
	copy->oid = atooid(linitial(found));
	copy->is_read_only = ((char *) lsecond(found))[0] == 't';
	error = database_job_run(&(DatabaseJob) {
		.database = copy->oid,
		.function = check_written,
		.slot_timeout_ms = SLOT_TIMEOUT_MS
	});
	if (error != NULL && error->sqlerrcode != ERRCODE_NO_DATA_FOUND)
		ereport(ERROR, (errcode(error->sqlerrcode), errmsg_internal("%s", error->message)));
	copy->is_written = error == NULL;
	return copy;
}

/* ---- comparing them ---- */

/* A physical copy keeps the OIDs of its source, and joins after it. */
static bool
may_be_clone_of(const Copy *own, const Copy *other)
{
	return own->node_id > other->node_id && (!other->is_reachable || own->oid == other->oid);
}

static bool
may_be_stale(const Copy *own, const Copy *other)
{
	/* The first node never joined, so its database is read-only by its owner's choice. */
	if (own->is_read_only)
		return !(other->is_read_only && own->node_id == FIRST_NODE_ID);

	/* If ours may be its clone, the other's owner may just have stopped the writes before a move. */
	if (other->is_read_only && !may_be_clone_of(own, other))
		return false;

	/*
	 * No mark of a join decides it, and no single sign is reliable: a crash clears the statistics, and
	 * the application may have moved to the clone.  So it takes two of three.
	 */
	return (int) !own->is_written + (int) other->is_written + (int) may_be_clone_of(own, other) >= 2;
}

static const char *
describe_use(const Copy *copy)
{
	if (copy->is_read_only)
		return copy->node_id == FIRST_NODE_ID ? "has been made read-only" :
			"is read-only, as \"quorumctl join\" leaves its copies";
	if (copy->why_unknown != NULL)
		return "could not be examined";
	return copy->is_written ? "has been written" : "is writable, but its statistics show no writes";
}

static const char *
describe_copies(const Copy *own, const Copy *other)
{
	return psprintf("The copy on node \"%s\" %s. This node's copy %s%s.", other->node_name,
					describe_use(other), describe_use(own),
					!own->is_read_only && other->is_reachable && may_be_clone_of(own, other) ?
					", and seems to be a clone of the other" : "");
}

static const char *
describe_contents(const Copy *copy)
{
	return copy->contents != NULL ? psprintf("Existing objects include: %s.", copy->contents) :
		copy->why_unknown;
}

static void
refuse_stale(const char *name, const Copy *own, const Copy *other)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node's copy of database \"%s\" may be older than that of node \"%s\"",
					name, other->node_name),
			 errdetail_internal("%s", describe_contents(other)),
			 errhint("%s Switch over to the node that has the current data, with "
					 "quorum.transfer_leadership(), and repeat the call there. If that is this node, %s "
					 "the database on node \"%s\".", describe_copies(own, other),
					 other->is_reachable ? "rename" : "start the other, and rename", other->node_name)));
}

static void
refuse_data(const char *name, const Copy *own, const Copy *other)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("database \"%s\" of node \"%s\" %s", name, other->node_name,
					other->contents != NULL ? "is not empty" : "could not be examined"),
			 errdetail_internal("%s", describe_contents(other)),
			 errhint("%s If that node has the current data, switch over to it and repeat the call there. "
					 "Otherwise rename the database on that node. quorum.replicate_instance(overwrite => true) "
					 "instead renames the other nodes' copies of all databases, with the suffix \"_local\".",
					 describe_copies(own, other))));
}

/* Lower for a copy that is more likely the one in use, which a refusal should name. */
static int
rank(const Copy *copy)
{
	return copy->is_read_only ? 3 : copy->why_unknown != NULL ? 1 : copy->is_written ? 0 : 2;
}

static int
compare_ranks(const ListCell *one, const ListCell *other)
{
	return rank(lfirst(one)) - rank(lfirst(other));
}

/* ---- the decision ---- */

List *
other_copies_to_discard(const char *name, bool overwrite)
{
	List	   *with_data = NIL;
	List	   *nodes = NIL;
	const Copy *kept = NULL;
	const Copy *own;
	ListCell   *cell;

	foreach(cell, other_data_nodes())
	{
		const MemberState *member = ((PeerCall *) lfirst(cell))->member;
		Copy	   *copy = examine_other(member, name);

		if (may_have_data(copy))
			with_data = lappend(with_data, copy);
		else if (copy->is_empty)
			nodes = lappend_int(nodes, (int) copy->node_id);
	}
	if (with_data == NIL)
		return nodes;

	own = examine_own(name);
	list_sort(with_data, compare_ranks);
	foreach(cell, with_data)
	{
		const Copy *other = lfirst(cell);

		if (may_be_stale(own, other))
		{
			/*
			 * Most databases on a node that is down are no reason to wait for it, such as an unused
			 * template1.  It is left off the list, and so keeps its copy under another name.
			 */
			if (other->is_reachable || own->is_read_only)
				refuse_stale(name, own, other);
		}
		else if (!overwrite && other->is_reachable && kept == NULL)
			kept = other;
	}

	/* This hint offers "overwrite", so it must wait until no copy has turned out to be newer. */
	if (kept != NULL)
		refuse_data(name, own, kept);
	return nodes;
}

void
other_copy_check_empty(void)
{
	worker_begin_transaction();
	if (internal_query_value(schema_contents_query, TEXT_PARAMETER("")) != NULL ||
		internal_query_value(other_data_query, 0, NULL, NULL) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("the database is not empty")));
	worker_commit_transaction();
}
