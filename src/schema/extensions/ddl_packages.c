/*
 * ddl_packages.c
 *	  Checks that the other nodes have the packages of an extension; see the header.
 *
 * Locks: none of its own. The transaction holds those of the new extension meanwhile.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/builtins.h"

#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "schema/extensions/ddl_packages.h"
#include "transaction/remote/catalog_difference.h"
#include "transaction/remote/peer_query.h"

/*
 * Returns "name version" for the extension, and only the names of the extensions that it requires,
 * whose versions may differ between nodes.
 */
static const char packages_query[] =
	"WITH RECURSIVE needed(extension) AS (SELECT oid FROM pg_catalog.pg_extension WHERE extname = $1"
	" UNION SELECT refobjid FROM needed"
	" JOIN pg_catalog.pg_depend ON classid = 'pg_catalog.pg_extension'::pg_catalog.regclass"
	" AND objid = extension AND refclassid = classid)"
	" SELECT pg_catalog.string_agg(CASE extname WHEN $1 THEN extname || ' ' || extversion ELSE extname END, E'\\n')"
	" FROM needed JOIN pg_catalog.pg_extension ON oid = extension";

static void
check_member(const MemberState *member, const char *packages)
{
	char	   *why_not = NULL;
	PeerConnection *peer = peer_connect(member->conninfo, NULL, psprintf("node \"%s\"", member->node_name), &why_not);
	PeerResult *answer;

	if (peer == NULL)
		return;					/* it reports a missing package when it applies the entry */
	answer = peer_query(peer, missing_packages_query, 1, &packages);
	peer_close(peer);
	if (answer->rows[0][0] != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("node \"%s\" does not have the package of extension %s", member->node_name, answer->rows[0][0]),
				 errdetail("All nodes must have the same version of the extension."),
				 errhint("Install the package there, and run the statement again.")));
}

void
ddl_check_packages(const char *extension)
{
	Oid			type = TEXTOID;
	Datum		name = CStringGetTextDatum(extension);
	char	   *packages = internal_query_value(packages_query, 1, &type, &name);
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity identity;

	shmem_get_identity(&identity);
	shmem_get_status(status);
	for (int i = 0; packages != NULL && i < status->member_count; i++)
		if (status->members[i].node_id != identity.node_id && status->members[i].reachable &&
			!status->members[i].is_witness)
			check_member(&status->members[i], packages);
	pfree(status);
}
