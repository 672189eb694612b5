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
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "ipc/status/known_nodes.h"
#include "transaction/remote/link_trial.h"

typedef struct Link
{
	char	   *name;			/* of the member */
	char	   *address;
	char	   *target;
	bool		checks_back;
	PeerConnection *peer;
} Link;

/* The leader replaces a member that has this name and address, and refuses if only one is equal. */
static const char others_query[] =
	"SELECT node_name, conninfo, is_leader IS TRUE, is_voter, reachable IS TRUE FROM quorum.nodes"
	" WHERE node_name <> $1 AND conninfo <> $2 ORDER BY 3 DESC, 1";

/* A member that has just stopped counts as reachable for a moment.  Returns whether `observer` has noticed it by then. */
static bool
has_stopped(PeerConnection *observer, const char *name)
{
	Deadline	deadline = deadline_in_ms(Max(quorum_election_timeout_ms, REPORT_LOST_MS) + REPORT_FRESH_MS);

	while (peer_query(observer, "SELECT 1 FROM quorum.nodes WHERE node_name = $1 AND reachable", 1, &name)->row_count > 0)
		if (!wait_until(deadline, REPORT_INTERVAL_MS, WAIT_OTHER_NODE))
			return false;
	return true;
}

/* A join repeats its checks after 08006, as while the leader changes. */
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

/* Returns the links without those to members that have stopped. */
static List *
check_links_out(List *links, const char *own_name, PeerConnection *observer)
{
	List	   *peers = NIL;
	ListCell   *cell;

	foreach(cell, links)
	{
		Link	   *link = lfirst(cell);

		link->peer = peer_begin_login(link->address, link->target);
		peers = lappend(peers, link->peer);
	}
	peer_await_logins(peers, LINK_TRIAL_TIMEOUT_MS);
	foreach(cell, links)
	{
		Link	   *link = lfirst(cell);

		if (peer_login_failure(link->peer, LINK_TRIAL_TIMEOUT_MS) == NULL)
			link_check_ahead(link->peer, link->name);
	}
	foreach(cell, links)
	{
		Link	   *link = lfirst(cell);
		LinkTrial	trial;

		if (peer_login_failure(link->peer, LINK_TRIAL_TIMEOUT_MS) == NULL &&
			link_check(link->peer, link->target, link->name) == NULL)
			continue;

		/* A trial of this link alone waits for a busy server, and tells what is wrong. */
		peer_close(link->peer);
		trial = link_try_with_retries(link->address, link->name);
		if (trial.result == LOGIN_WORKS)
			link->peer = peer_connect(link->address, NULL, link->target, NULL);
		else if (trial.result != LOGIN_FAILS && has_stopped(observer, link->name))
			links = foreach_delete_current(links, cell);
		else
			refuse_link(own_name, link->name, link->address, trial.why_not, trial.result != LOGIN_FAILS);
	}
	return links;
}

static void
check_links_back(const List *links, const char *own_name, const char *own_conninfo, bool stores_password)
{
	/* A server that is in no cluster answers to the empty name. */
	const char *parameters[] = {own_conninfo, shmem_node_id() != 0 ? own_name : ""};
	ListCell   *cell;

	foreach(cell, links)
	{
		Link	   *link = lfirst(cell);

		if (stores_password)
			peer_send_command(link->peer, "SELECT quorum.allow_peer($1)", 1, parameters);
		if (link->checks_back)
			peer_send(link->peer, "SELECT quorum.try_link($2, $1)", 2, parameters);
	}
	foreach(cell, links)
	{
		Link	   *link = lfirst(cell);
		const char *why = link->checks_back ? peer_receive(link->peer)->rows[0][0] : NULL;

		if (why != NULL)
			refuse_link(link->name, own_name, own_conninfo, why, false);
		if (stores_password)
			peer_keep(link->peer, link->address);
		peer_close(link->peer);
	}
}

static bool
has_link(const List *links, const char *name, const char *address)
{
	ListCell   *cell;

	foreach(cell, links)
		if (strcmp(((Link *) lfirst(cell))->name, name) == 0 && strcmp(((Link *) lfirst(cell))->address, address) == 0)
			return true;
	return false;
}

void
join_check_links_ahead(PeerConnection *member, const char *node_name, const char *conninfo)
{
	peer_send_ahead(member, others_query, 2, (const char *[]) {node_name, conninfo_for_display(conninfo)});
}

List *
join_check_links(PeerConnection *member, const char *node_name, const char *conninfo, JoinLinks wanted,
				 const List *checked)
{
	bool		stores_password = wanted == LINKS_WITH_PASSWORDS;
	const char *parameters[] = {node_name, conninfo_for_display(conninfo)};
	PeerResult *others = peer_query(member, others_query, 2, parameters);
	List	   *links = NIL;

	for (int i = 0; i < others->row_count; i++)
	{
		char	   *name = others->rows[i][0];
		char	   *address = others->rows[i][1];
		bool		is_leader = others->rows[i][2][0] == 't';
		bool		is_voter = others->rows[i][3][0] == 't';
		bool		is_reachable = others->rows[i][4][0] == 't';
		Link	   *link;

		if (stores_password)
			peer_role_allow(conninfo, address);
		else if (!is_leader && !(is_voter && wanted == LINKS_TO_VOTERS))
			continue;
		if (!is_reachable || has_link(checked, name, address))
			continue;

		/* The leader tries its own link when it is asked for the membership. */
		link = palloc(sizeof(Link));
		*link = (Link) {name, address, psprintf("node \"%s\"", name), .checks_back = stores_password || !is_leader};
		links = lappend(links, link);
	}
	links = check_links_out(links, node_name, member);
	check_links_back(links, node_name, conninfo, stores_password);
	return links;
}
