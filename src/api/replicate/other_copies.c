/*
 * other_copies.c
 *	  Asks the other nodes whether their database of a given name is empty; see the header.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "api/replicate/other_copies.h"
#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "base/util/worker_step.h"
#include "transaction/remote/catalog_difference.h"
#include "transaction/remote/peer_query.h"

/* The data that schema_contents_query does not look for. */
static const char other_data_query[] =
	"SELECT pg_catalog.string_agg(name, ', ') FROM ("
	" SELECT 'large object ' || oid AS name FROM pg_catalog.pg_largeobject_metadata"
	" UNION ALL SELECT oid::pg_catalog.regclass::pg_catalog.text FROM pg_catalog.pg_class"
	" WHERE relkind = 'r' AND oid >= 16384 AND relpersistence <> 't'"
	" AND (relnamespace::pg_catalog.regnamespace::pg_catalog.text <> 'quorum'"
	" OR NOT EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'pg_quorum')) LIMIT 5) AS found";

static void
refuse(const MemberState *member, const char *name, const char *problem, const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("database \"%s\" of node \"%s\" %s", name, member->node_name, problem),
			 errdetail_internal("%s", detail),
			 errhint("Rename or drop the database on that node. To replace it with this node's, "
					 "call quorum.replicate_instance(discard => true).")));
}

/* Returns false if the node has no such database, or cannot be reached. */
static bool
has_empty_copy(const MemberState *member, const char *name)
{
	const char *target = psprintf("node \"%s\"", member->node_name);
	const char *all_schemas = "";
	const char *contents;
	char	   *why_not = NULL;
	PeerConnection *peer = peer_connect(member->conninfo, NULL, target, &why_not);
	char		hex[2 * NAMEDATALEN];
	bool		exists;

	if (peer == NULL)
		return false;

	/* The name need not be valid in this database's encoding. */
	hex[hex_encode(name, strlen(name), hex)] = '\0';
	exists = peer_query(peer, "SELECT 1 FROM pg_catalog.pg_database WHERE encode(textsend(datname), 'hex') = $1",
						1, (const char *[]) {hex})->row_count > 0;
	peer_close(peer);
	if (!exists)
		return false;
	peer = peer_connect_to(member->conninfo, NULL, name, target, &why_not);
	if (peer == NULL)
		refuse(member, name, "could not be examined", why_not);
	contents = peer_query(peer, schema_contents_query, 1, &all_schemas)->rows[0][0];
	if (contents == NULL)
		contents = peer_query(peer, other_data_query, 0, NULL)->rows[0][0];
	peer_close(peer);
	if (contents != NULL)
		refuse(member, name, "is not empty", psprintf("Existing objects include: %s.", contents));
	return true;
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

List *
other_copies_to_discard(const char *name, bool may_discard)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	List	   *nodes = NIL;

	shmem_get_status(status);
	for (int i = 0; i < status->member_count; i++)
	{
		const MemberState *member = &status->members[i];

		if (member->node_id != shmem_node_id() && !member->is_witness &&
			(may_discard || has_empty_copy(member, name)))
			nodes = lappend_int(nodes, (int) member->node_id);
	}
	pfree(status);
	return nodes;
}
