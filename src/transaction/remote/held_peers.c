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
#include "ipc/status/known_nodes.h"
#include "transaction/remote/held_peers.h"

#define TIMEOUT_MS 1000
#define CACHE_MS 1000

/* The other members keep their tables locked while a trial waits for one that is frozen. */
#define TRIAL_ANSWER_MS 3000

typedef struct HeldPeer
{
	uint32		node_id;		/* 0: free */
	MemoryContext context;		/* of the connection */
	PeerConnection *connection; /* NULL if not connected */
	bool		has_schema_lock;
	bool		is_beginning;	/* BEGIN was sent, and its answer comes with that of the first query */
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
begin_login(HeldPeer *peer, const MemberState *member)
{
	MemoryContext old_context;

	close_peer(peer);
	peer->node_id = member->node_id;
	peer->context = AllocSetContextCreate(TopMemoryContext, "quorum held peer", ALLOCSET_SMALL_SIZES);
	old_context = MemoryContextSwitchTo(peer->context);
	peer->connection = peer_begin_login(member->conninfo, psprintf("node \"%s\"", member->node_name));
	MemoryContextSwitchTo(old_context);
}

/* Timeouts are disabled, since the local transaction may take arbitrarily long. */
static void
begin_transaction(HeldPeer *peer)
{
	peer_send_command(peer->connection, "BEGIN ISOLATION LEVEL READ COMMITTED, READ WRITE", 0, NULL);
	peer_send_command(peer->connection,
					  "SELECT pg_catalog.set_config(name, '0', false) FROM pg_catalog.pg_settings WHERE name IN"
					  " ('idle_in_transaction_session_timeout', 'statement_timeout', 'transaction_timeout',"
					  " 'client_connection_check_interval')", 0, NULL);
	peer->is_beginning = true;
	peer->has_schema_lock = false;
}

/* Sets call->answer, or clears call->peer; see held_peers_ask(). */
static void
receive_answer(PeerCall *call, bool is_trial)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		if (call->peer == NULL)
			call->answer = NULL;
		else
			call->answer = is_trial ? peer_receive_within(call->peer, TRIAL_ANSWER_MS) : peer_receive_patiently(call->peer);
	}
	PG_CATCH();
	{
		int			sqlstate = geterrcode();

		/* A missing node does no harm, but a lock timeout or a cancel must fail the statement. */
		if (sqlstate == ERRCODE_CONNECTION_FAILURE || sqlstate == ERRCODE_ADMIN_SHUTDOWN ||
			sqlstate == ERRCODE_UNDEFINED_FUNCTION || sqlstate == ERRCODE_UNDEFINED_SCHEMA)
			call->peer = NULL;
		else if (!is_trial || (sqlstate != ERRCODE_LOCK_NOT_AVAILABLE && sqlstate != ERRCODE_T_R_DEADLOCK_DETECTED))
			PG_RE_THROW();
		MemoryContextSwitchTo(context);
		FlushErrorState();
		call->answer = NULL;
	}
	PG_END_TRY();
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
	peer->is_cached = false;	/* from here on, the timer leaves it alone */
	return peer->socket >= 0 && peer_is_idle(peer->connection);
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
		{
			/* After an error that was caught, a login or a query may still be under way. */
			if (peer_is_in_transaction(peers[i].connection))
				peer_send_last(peers[i].connection, sql);
			else
				close_peer(&peers[i]);
		}
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (peers[i].connection != NULL && !peers[i].is_cached && peer_has_answered(peers[i].connection, deadline))
			cache_connection(&peers[i]);
}

bool
held_peers_exist(void)
{
	return holds_any;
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

static int
compare_members(const void *left, const void *right)
{
	uint32		left_id = ((const MemberState *) left)->node_id;
	uint32		right_id = ((const MemberState *) right)->node_id;

	return left_id < right_id ? -1 : left_id > right_id;
}

List *
other_data_nodes(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	PeerCall   *call = palloc0(QUORUM_MAX_MEMBERS * sizeof(PeerCall));
	List	   *calls = NIL;

	shmem_get_status(status);
	qsort(status->members, status->member_count, sizeof(MemberState), compare_members);
	for (int i = 0; i < status->member_count; i++)
	{
		call[i].member = &status->members[i];
		if (call[i].member->node_id != shmem_node_id() && !call[i].member->is_witness)
			calls = lappend(calls, &call[i]);
	}
	return calls;
}

void
held_peers_open(const List *calls, bool dials_unknown)
{
	List	   *logins = NIL;
	List	   *beginning = NIL;
	ListCell   *cell;

	holds_any = true;
	foreach(cell, calls)
	{
		PeerCall   *call = lfirst(cell);
		const MemberState *member = call->member;
		HeldPeer   *peer = slot_of(member->node_id);

		call->peer = NULL;
		if (call->why_not != NULL ||
			(dials_unknown ? member_has_fallen_silent(member) : known_node_is_lost(member->node_id)))
			continue;
		if (!peer->is_cached && peer->connection != NULL &&
			(peer->is_beginning || peer_is_in_transaction(peer->connection)))
		{
			call->peer = peer->connection;
			continue;
		}
		if (!peer->is_cached || !reuse_connection(peer))
		{
			begin_login(peer, member);
			logins = lappend(logins, peer->connection);
		}
		call->peer = peer->connection;
		beginning = lappend(beginning, call);
	}
	if (logins != NIL)
		peer_await_logins(logins, PEER_CONNECT_TIMEOUT_MS);
	foreach(cell, beginning)
	{
		PeerCall   *call = lfirst(cell);

		call->why_not = peer_login_failure(call->peer, PEER_CONNECT_TIMEOUT_MS);
		if (call->why_not == NULL)
			begin_transaction(slot_of(call->member->node_id));
		else
		{
			close_peer(slot_of(call->member->node_id));
			call->peer = NULL;
		}
	}
}

static void
send_to_all(const List *calls, const char *sql, int parameter_count, const char *const *parameters)
{
	ListCell   *cell;

	foreach(cell, calls)
	{
		PeerCall   *call = lfirst(cell);

		if (call->peer == NULL)
			continue;
		slot_of(call->member->node_id)->is_beginning = false;
		peer_send(call->peer, sql, parameter_count, parameters);
	}
}

void
held_peers_ask(const List *calls, bool is_trial, const char *sql, int parameter_count, const char *const *parameters)
{
	ListCell   *cell;

	foreach(cell, calls)
		if (known_node_is_lost(((PeerCall *) lfirst(cell))->member->node_id))
			((PeerCall *) lfirst(cell))->peer = NULL;
	send_to_all(calls, sql, parameter_count, parameters);
	foreach(cell, calls)
		receive_answer(lfirst(cell), is_trial);
}

void
held_peers_roll_back(const List *calls)
{
	ListCell   *cell;

	foreach(cell, calls)
	{
		PeerCall   *call = lfirst(cell);

		if (call->peer == NULL)
			close_peer(slot_of(call->member->node_id));
		else
		{
			peer_send_command(call->peer, "ROLLBACK", 0, NULL);
			begin_transaction(slot_of(call->member->node_id));
		}
	}
}

void
held_peers_query(const List *calls, PeerResult *(*receive) (PeerConnection *peer), const char *sql,
				 int parameter_count, const char *const *parameters)
{
	ListCell   *cell;

	send_to_all(calls, sql, parameter_count, parameters);
	foreach(cell, calls)
		if (((PeerCall *) lfirst(cell))->peer != NULL)
			((PeerCall *) lfirst(cell))->answer = receive(((PeerCall *) lfirst(cell))->peer);
}

bool *
held_peer_has_schema_lock(const MemberState *member)
{
	return &slot_of(member->node_id)->has_schema_lock;
}
