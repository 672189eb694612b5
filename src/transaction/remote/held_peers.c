/*
 * held_peers.c
 *	  Keeps a connection to each member that was asked for, within a transaction there, until the caller's transaction ends.  See the header.
 *
 * After a rollback they are closed.  After a commit each member is asked to wait until it has applied that.  A moment is left to them, so that whoever goes to another node next finds the table
 * there.  One that takes longer is left alone: its session ends when it finds that nobody is there any more.
 *
 * Migrations are many transactions, and a connection costs more than what most of them do.  So a connection whose member has answered is spared for the next one, for a second.
 *
 * Must never fail at the commit.  A member that is lost meanwhile locks nothing any more; it is not missed.
 *
 * Locks: none here.
 */
#include "postgres.h"

#include <sys/socket.h>

#include "access/xact.h"
#include "utils/memutils.h"
#include "utils/timeout.h"

#include "base/util/monotonic_clock.h"
#include "ipc/position.h"
#include "transaction/remote/held_peers.h"

#define PATIENCE_MS 1000
#define SPARED_MS 1000

typedef struct HeldPeer
{
	uint32		node_id;		/* 0: free */
	MemoryContext context;		/* of the connection */
	PeerConnection *connection; /* NULL: it did not come about */
	bool		is_spared;		/* of an earlier transaction, and outside of one there */
	volatile int socket;		/* of one that is spared; -1: it was hung up */
} HeldPeer;

static HeldPeer peers[QUORUM_MAX_MEMBERS];
static bool holds_any = false;	/* the current transaction has asked a member: few do, so the others spare what follows at their end */
static TimeoutId timer;

/* ---- one connection ---- */

static void
close_peer(HeldPeer *peer)
{
	if (peer->context != NULL)
		MemoryContextDelete(peer->context); /* and the connection with it */
	memset(peer, 0, sizeof(HeldPeer));
}

static void
begin(PeerConnection *connection)
{
	(void) peer_query(connection, "BEGIN ISOLATION LEVEL READ COMMITTED, READ WRITE", 0, NULL);
}

static HeldPeer *
connect_and_begin(HeldPeer *peer, const MemberState *member, char **why_not)
{
	MemoryContext old_context;

	holds_any = true;
	peer->node_id = member->node_id;
	peer->context = AllocSetContextCreate(TopMemoryContext, "quorum held peer", ALLOCSET_SMALL_SIZES);
	old_context = MemoryContextSwitchTo(peer->context);
	peer->connection = peer_connect(member->conninfo, NULL, psprintf("node \"%s\"", member->node_name), why_not);
	MemoryContextSwitchTo(old_context);
	if (peer->connection == NULL)
	{
		*why_not = pstrdup(*why_not);
		close_peer(peer);
		return NULL;
	}
	/* However long the caller's transaction takes. */
	(void) peer_query(peer->connection, "SELECT pg_catalog.set_config(name, '0', false) FROM pg_catalog.pg_settings WHERE name IN "
					  "('idle_in_transaction_session_timeout', 'statement_timeout', 'transaction_timeout', 'client_connection_check_interval')", 0, NULL);
	begin(peer->connection);
	return peer;
}

/* ---- those that are spared ---- */

/* In the signal handler of a timer: the other server finds that nobody is there. */
static void
hang_up(void)
{
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (peers[i].is_spared && peers[i].socket >= 0)
		{
			(void) shutdown(peers[i].socket, SHUT_RDWR);
			peers[i].socket = -1;
		}
}

static void
spare(HeldPeer *peer)
{
	static bool is_registered = false;

	if (!is_registered)
		timer = RegisterTimeout(USER_TIMEOUT, hang_up);
	is_registered = true;
	peer->socket = peer_socket(peer->connection);
	peer->is_spared = true;
	enable_timeout_after(timer, SPARED_MS);
}

/* False: it was hung up meanwhile, or the other server has ended it. */
static bool
take_again(HeldPeer *peer)
{
	holds_any = true;
	peer->is_spared = false;	/* the timer leaves it alone from here on */
	if (peer->socket < 0 || !peer_is_idle(peer->connection))
		return false;
	begin(peer->connection);
	return true;
}

/* ---- the end of the transaction ---- */

static void
wait_until_applied(void)
{
	int64		deadline = monotonic_us() + (int64) PATIENCE_MS * 1000;
	char		sql[64];

	snprintf(sql, sizeof(sql), "SELECT quorum.wait_for(" UINT64_FORMAT "); COMMIT", position_last_committed());
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (peers[i].connection != NULL && !peers[i].is_spared)
			peer_send_last(peers[i].connection, sql);
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (peers[i].connection != NULL && !peers[i].is_spared && peer_has_answered(peers[i].connection, deadline))
			spare(&peers[i]);
}

pg_attribute_hot void
held_peers_xact(XactEvent event)
{
	if (!holds_any || (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT && event != XACT_EVENT_PREPARE))
		return;
	if (event == XACT_EVENT_COMMIT)
		wait_until_applied();
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (peers[i].node_id != 0 && !peers[i].is_spared)
			close_peer(&peers[i]);
	holds_any = false;
}

/* ---- asking for one ---- */

/* Members come and go: there is always a place that none of today's has. */
static HeldPeer *
place_of(uint32 node_id)
{
	HeldPeer   *place = NULL;

	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
	{
		if (peers[i].node_id == node_id)
			return &peers[i];
		if (place == NULL || peers[i].node_id == 0 || (peers[i].is_spared && place->node_id != 0))
			place = &peers[i];
	}
	close_peer(place);
	return place;
}

PeerConnection *
held_peer(const MemberState *member, char **why_not)
{
	HeldPeer   *peer = place_of(member->node_id);

	if (peer->connection != NULL && !peer->is_spared && peer_is_in_transaction(peer->connection))
		return peer->connection;
	if (peer->connection != NULL && peer->is_spared && take_again(peer))
		return peer->connection;
	close_peer(peer);
	peer = connect_and_begin(peer, member, why_not);
	return peer != NULL ? peer->connection : NULL;
}
