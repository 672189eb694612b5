/*
 * join_links.c
 *	  Tries the links that a joining node will need, in both directions.
 *
 * Commits need only the leader's links.  A missing link between two other voters does no harm until
 * the leader fails, and then it stops the cluster.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "api/cluster/join_links.h"
#include "api/cluster/peer_role.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "transaction/remote/link_trial.h"

/* A join repeats its checks after 08006, until the leader has noticed that the member is down. */
static void
refuse_link(const char *from, const char *to, const char *conninfo, const char *why, bool may_pass)
{
	const char *role = conninfo_get_user(conninfo);

	ereport(ERROR,
			(errcode(may_pass ? ERRCODE_CONNECTION_FAILURE : ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION),
			 errmsg("node \"%s\" cannot connect to node \"%s\"", from, to),
			 errdetail("The connection string is \"%s\": %s", conninfo_for_display(conninfo), why),
			 errhint("That address must lead from %s to %s; quorum.alter_node() changes a member's. Node %s needs "
					 "the password, which quorum.set_peer_password() stores, and pg_hba.conf on %s must accept "
					 "role \"%s\".", from, to, from, to, role != NULL ? role : "")));
}

static void
check_link_back(const char *name, const char *address, const char *own_name, const char *own_conninfo,
				bool stores_password)
{
	/* A server that is in no cluster answers to the empty name. */
	const char *parameters[] = {own_conninfo, shmem_node_id() != 0 ? own_name : ""};
	PeerConnection *peer = peer_connect(address, NULL, psprintf("node \"%s\"", name), NULL);
	const char *why = NULL;

	if (stores_password)
		(void) peer_query(peer, "SELECT quorum.allow_peer($1)", 1, parameters);
	why = peer_query(peer, "SELECT quorum.try_link($2, $1)", 2, parameters)->rows[0][0];
	peer_close(peer);
	if (why != NULL)
		refuse_link(name, own_name, own_conninfo, why, false);
}

void
join_check_links(PeerConnection *member, const char *node_name, const char *conninfo, JoinLinks links)
{
	bool		stores_password = links == LINKS_WITH_PASSWORDS;

	/* The leader replaces a member that has this name and address, and refuses if only one is equal. */
	PeerResult *others = peer_query(member, "SELECT node_name, conninfo, is_leader IS TRUE, is_voter, reachable IS TRUE"
									" FROM quorum.nodes WHERE node_name <> $1 AND conninfo <> $2 ORDER BY 3 DESC, 1",
									2, (const char *[]) {node_name, conninfo_for_display(conninfo)});

	for (int i = 0; i < others->row_count; i++)
	{
		const char *name = others->rows[i][0];
		const char *address = others->rows[i][1];
		bool		is_leader = others->rows[i][2][0] == 't';
		bool		is_voter = others->rows[i][3][0] == 't';
		bool		is_reachable = others->rows[i][4][0] == 't';
		LinkTrial	trial;

		if (stores_password)
			peer_role_allow(conninfo, address);
		else if (!is_leader && !(is_voter && links == LINKS_TO_VOTERS))
			continue;
		if (!is_reachable)
			continue;
		trial = link_try_with_retries(address, name);
		if (trial.result != LOGIN_WORKS)
			refuse_link(node_name, name, address, trial.why_not, trial.result != LOGIN_FAILS);

		/* The leader tries its own link when it is asked for the membership. */
		if (stores_password || !is_leader)
			check_link_back(name, address, node_name, conninfo, stores_password);
	}
}
