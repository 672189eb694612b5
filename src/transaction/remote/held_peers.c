/*
 * held_peers.c
 *	  Keeps a connection with an open transaction to each requested member, until the local
 *	  transaction ends.  See held_peers.h.
 *
 * After a rollback the connections are closed.  After a commit, each member is asked to wait until
 * it has applied the transaction.  We wait briefly for that, so that a client that goes to another
 * node next finds the table there.  A slower member is not waited for: its session ends when it
 * notices that the connection is closed.
 *
 * A migration consists of many transactions, most of them cheaper than a new connection.  So a
 * connection whose member has answered is cached for one second, for the next transaction.
 *
 * Must never fail at commit.  A member that was lost in the meantime holds no locks, and is
 * ignored.
 *
 * Locks: none here.
 */
#include "postgres.h"

#include <sys/socket.h>

#include "access/xact.h"
#include "utils/memutils.h"
#include "utils/timeout.h"

#include "base/util/monotonic_clock.h"
#include "ipc/positions/position.h"
#include "transaction/remote/held_peers.h"

#define TIMEOUT_MS 1000
#define CACHE_MS 1000

typedef struct HeldPeer
{
	uint32		node_id;		/* 0: free */
	MemoryContext context;		/* of the connection */
	PeerConnection *connection; /* NULL if not connected */
	bool		is_cached;		/* kept from an earlier transaction, and idle */
	volatile int socket;		/* while cached; -1 after it was shut down */
} HeldPeer;

static HeldPeer peers[QUORUM_MAX_MEMBERS];

/* Has this transaction used a connection?  Few do, so the rest skip the work at their end. */
static bool holds_any = false;
static TimeoutId timer;

/* ---- one connection ---- */

static void
close_peer(HeldPeer *peer)
{
	if (peer->context != NULL)
		MemoryContextDelete(peer->context); /* also closes the connection */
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
	/* Disable timeouts, since the local transaction may take arbitrarily long. */
	(void) peer_query(peer->connection,
					  "SELECT pg_catalog.set_config(name, '0', false) FROM pg_catalog.pg_settings "
					  "WHERE name IN "
					  "('idle_in_transaction_session_timeout', 'statement_timeout', "
					  "'transaction_timeout', 'client_connection_check_interval')", 0, NULL);
	begin(peer->connection);
	return peer;
}

/* ---- cached connections ---- */

/* Runs in the timer's signal handler.  Shutting the socket down ends the remote session. */
static void
hang_up(void)
{
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (peers[i].is_cached && peers[i].socket >= 0)
		{
			(void) shutdown(peers[i].socket, SHUT_RDWR);
			peers[i].socket = -1;
		}
}

static void
cache_connection(HeldPeer *peer)
{
	static bool is_registered = false;

	if (!is_registered)
		timer = RegisterTimeout(USER_TIMEOUT, hang_up);
	is_registered = true;
	peer->socket = peer_socket(peer->connection);
	peer->is_cached = true;
	enable_timeout_after(timer, CACHE_MS);
}

/* Returns false if the timer or the other server has closed the connection. */
static bool
reuse_connection(HeldPeer *peer)
{
	holds_any = true;
	peer->is_cached = false;	/* from here on, the timer leaves it alone */
	if (peer->socket < 0 || !peer_is_idle(peer->connection))
		return false;
	begin(peer->connection);
	return true;
}

/* ---- the end of the transaction ---- */

static void
wait_until_applied(void)
{
	int64		deadline = monotonic_us() + (int64) TIMEOUT_MS * 1000;
	char		sql[64];

	snprintf(sql, sizeof(sql), "SELECT quorum.wait_for(" UINT64_FORMAT "); COMMIT", position_last_committed());
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (peers[i].connection != NULL && !peers[i].is_cached)
			peer_send_last(peers[i].connection, sql);
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (peers[i].connection != NULL && !peers[i].is_cached && peer_has_answered(peers[i].connection, deadline))
			cache_connection(&peers[i]);
}

void
held_peers_release(void)
{
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (peers[i].node_id != 0 && !peers[i].is_cached)
			close_peer(&peers[i]);
	holds_any = false;
}

pg_attribute_hot void
held_peers_xact(XactEvent event)
{
	if (!holds_any || (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT && event != XACT_EVENT_PREPARE))
		return;
	if (event == XACT_EVENT_COMMIT)
		wait_until_applied();
	held_peers_release();
}

/* ---- getting a connection ---- */

/* Finds or frees the member's slot.  There are enough slots for all current members. */
static HeldPeer *
slot_of(uint32 node_id)
{
	HeldPeer   *place = NULL;

	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
	{
		if (peers[i].node_id == node_id)
			return &peers[i];
		if (place == NULL || peers[i].node_id == 0 || (peers[i].is_cached && place->node_id != 0))
			place = &peers[i];
	}
	close_peer(place);
	return place;
}

PeerConnection *
held_peer(const MemberState *member, char **why_not)
{
	HeldPeer   *peer = slot_of(member->node_id);

	if (peer->connection != NULL && !peer->is_cached && peer_is_in_transaction(peer->connection))
		return peer->connection;
	if (peer->connection != NULL && peer->is_cached && reuse_connection(peer))
		return peer->connection;
	close_peer(peer);
	peer = connect_and_begin(peer, member, why_not);
	return peer != NULL ? peer->connection : NULL;
}
