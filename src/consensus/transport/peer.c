/*
 * peer.c
 *	  One outgoing link: the libpq connection on which this worker sends to one other member.
 *
 * Runs in the consensus worker.  It must never wait: every libpq call is the non-blocking one, so that a black-holed
 * address costs nobody else anything; and names are resolved beside it (base/node/resolve.c).  It must
 * never log a conninfo: there may be a password in it; libpq's messages about a well-formed one hold none.
 *
 * Invariants
 *	 1. connection == NULL, wanted_events == 0 and the queues are empty iff state is PEER_BACKOFF.  Only STREAMING takes frames.
 *	 2. A frame goes to libpq whole, only in peer_flush(), and in the order of its queue; the urgent queue goes first.  libpq holds at most HANDOVER_BYTES and one
 *		frame at a time.
 *	 3. Each attempt has a deadline of its own, so a peer that accepts and then is silent is given up like one that never answers.
 *	 4. Whatever fails ends in peer_lose(), the only way back to PEER_BACKOFF.
 *
 * Locks: none.
 */
#include "postgres.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include "common/pg_prng.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#include "base/node/log_format.h"
#include "base/util/conninfo.h"
#include "base/util/monotonic_clock.h"
#include "consensus/transport/peer.h"

/* Until the other host takes the connection. */
#define CONNECT_TIMEOUT_US (2 * INT64CONST(1000000))

/* From then on, until the stream is up.  A server that many want to enter takes them in turn: who comes anew stands at the end of the line again. */
#define LOGIN_TIMEOUT_US (10 * INT64CONST(1000000))

/* While a name server is asked. */
#define RESOLVER_LOOK_US (20 * INT64CONST(1000))

/* After a refusal that does not pass by itself, and of a server that is about to start or to stop. */
#define REFUSED_RETRY_US (30 * INT64CONST(1000000))
#define STARTING_RETRY_US (500 * INT64CONST(1000))

/* Meanwhile, how often the peer's name is resolved. */
#define REFUSED_LOOKUP_US (1 * INT64CONST(1000000))

#define BACKOFF_FIRST_US (20 * INT64CONST(1000))
#define BACKOFF_LONGEST_US (1 * INT64CONST(1000000))

/* A link that lived this long was a good one: its loss starts the backoff from the beginning. */
#define STABLE_AFTER_US (1 * INT64CONST(1000000))

/* A member that says this node was removed will say so for ever; asked again now and then, in case its disk was replaced. */
#define REMOVED_RETRY_US (600 * INT64CONST(1000000))

/* What nothing can overtake any more: in libpq, and in the kernel beyond what is on its way.  Less would cost system calls. */
#define HANDOVER_BYTES (64 * 1024)
#define UNSENT_BYTES (64 * 1024)

int64
transport_now_us(void)
{
	return monotonic_us();
}

/* ---- the queues ---- */

bool
peer_enqueue(Peer *peer, const uint8 *frame, size_t length, bool is_urgent)
{
	if (length == 0 || length > TRANSPORT_MAX_FRAME_BYTES)
		elog(ERROR, "frame of %zu bytes cannot be sent", length);

	if (peer->state == PEER_STREAMING && frame_queue_add(is_urgent ? &peer->urgent : &peer->queue, frame, length))
		return true;
	peer->counters.frames_dropped++;
	return false;
}

/* The queue whose first frame is to go next; NULL: all are empty. */
static FrameQueue *
next_queue(Peer *peer)
{
	uint32		length;

	if (frame_queue_first(&peer->urgent, &length) != NULL)
		return &peer->urgent;
	return frame_queue_first(&peer->queue, &length) != NULL ? &peer->queue : NULL;
}

bool
peer_has_backlog(const Peer *peer)
{
	uint32		length;

	return frame_queue_first(&peer->queue, &length) != NULL;
}

/* ---- loss and backoff ---- */

/* Returns whether the state changes. */
static bool
note_state(Peer *peer, LinkState state, const char *error)
{
	bool		changes = state != peer->report.state;

	strlcpy(peer->report.error, error, sizeof(peer->report.error));
	for (size_t length = strlen(peer->report.error); length > 0 && peer->report.error[length - 1] == '\n'; length--)
		peer->report.error[length - 1] = '\0';
	peer->report.is_ordinary = state == LINK_UP && peer->kind == LINK_ORDINARY;
	peer->report.node_has_stopped = false;
	if (changes)
	{
		peer->report.state = state;
		peer->report.since = GetCurrentTimestamp();
	}
	return changes;
}

/* Only a change is logged; what happens as long as the state is the same stands in quorum.nodes. */
static void
report_state(Peer *peer, LinkState state, const char *error)
{
	bool		was_up = peer->report.state == LINK_UP;
	bool		changes = note_state(peer, state, error);

	if (state == LINK_UP)
		ereport(LOG,
				(errmsg("link to node \"%s\" is up%s", peer->member.node_name, peer->kind == LINK_ORDINARY ? ", on an ordinary connection" : ""),
				 peer->version < TRANSPORT_NEWEST_VERSION ?
				 errdetail("The node uses the older version %d of the peer protocol.", peer->version) : 0));
	else
		ereport(changes ? LOG : DEBUG1,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 was_up ? errmsg("lost the link to node \"%s\": %s", peer->member.node_name, peer->report.error) :
				 errmsg("could not establish the link to node \"%s\": %s", peer->member.node_name, peer->report.error)));
}

/* Doubles with each failure; drawn from the upper half, so that nodes which lost each other together do not stay in step. */
static int64
backoff_us(int failures)
{
	int64		longest = BACKOFF_FIRST_US << Min(failures, 10);

	longest = Min(longest, BACKOFF_LONGEST_US);
	return longest / 2 + (int64) (pg_prng_double(&pg_global_prng_state) * (longest / 2));
}

/* Counts what is dropped with the link, for the statistics. */
static void
drop_queued_frames(Peer *peer)
{
	FrameQueue *queue;

	while ((queue = next_queue(peer)) != NULL)
	{
		frame_queue_remove_first(queue);
		peer->counters.frames_dropped++;
	}
}

static void
close_connection(Peer *peer)
{
	if (peer->connection != NULL)
	{
		PQfinish(peer->connection);
		ReleaseExternalFD();
	}
	peer->connection = NULL;
	peer->wanted_events = 0;
	peer->socket_changed = true;
	peer->flush_pending = false;
	peer->has_input = false;
	drop_queued_frames(peer);
}

void
peer_lose(Peer *peer, const char *why, int64 now_us)
{
	if (peer->state == PEER_BACKOFF)
		return;
	/* At once: `why` may be libpq's and go away with the connection. */
	if (why != NULL)
		report_state(peer, LINK_DOWN, why);
	else if (peer->report.state == LINK_UP)
		(void) note_state(peer, LINK_DOWN, "this node closed the link because of an invalid frame");
	if (peer->state == PEER_STREAMING && now_us - peer->streaming_since_us >= STABLE_AFTER_US)
		peer->failures = 0;
	close_connection(peer);
	/* Whoever comes back may be another build. */
	if (peer->state == PEER_STREAMING)
		peer->version = TRANSPORT_NEWEST_VERSION;
	/* A login of that kind was let in just now: the node there was not ready. */
	if (peer->state != PEER_HANDSHAKE)
		peer->kind = LINK_WALSENDER;
	peer->state = PEER_BACKOFF;
	peer->timer_us = now_us + backoff_us(peer->failures);
	peer->failures++;
}

/*
 * A stale name may have led to another server, as when containers swap their addresses.  So the name
 * is still resolved during the wait, and a new address is tried at once.
 */
static void
wait_after_refusal(Peer *peer, int64 until_us, int64 now_us)
{
	peer->refused_until_us = until_us;
	peer->timer_us = peer->resolver.host[0] != '\0' ? Min(until_us, now_us + REFUSED_LOOKUP_US) : until_us;
}

/* The other server, or the node there, does not let this one in.  Each attempt is a line in its log, so they are few; see peer_hurry, too. */
static void
be_refused(Peer *peer, const char *why, int64 now_us)
{
	report_state(peer, LINK_REFUSED, why);
	peer_lose(peer, NULL, now_us);
	wait_after_refusal(peer, now_us + REFUSED_RETRY_US, now_us);
}

/* The other end lives, and has refused only how it was asked. */
static void
ask_otherwise(Peer *peer, LinkKind kind, int version, int64 now_us)
{
	peer_lose(peer, NULL, now_us);
	peer->kind = kind;
	peer->version = version;
	peer->failures--;
	peer->timer_us = now_us;
}

void
peer_hurry(Peer *peer, int64 now_us)
{
	peer->refused_until_us = 0;
	if (peer->state == PEER_BACKOFF)
		peer->timer_us = now_us;
}

/*
 * The node may have been upgraded between refusing a version and accepting the next older one.  The
 * link would then announce an old log format for as long as it lasts, and the upgrade would not end.
 */
void
peer_check_version(Peer *peer, int64 now_us)
{
	if (peer->state != PEER_STREAMING || peer->version >= peer->its_version)
		return;
	peer->its_version = 0;		/* only once: it may have been downgraded again */
	peer_lose(peer, "the node has been upgraded", now_us);
	peer_hurry(peer, now_us);
}

bool
peer_timer_is_due(const Peer *peer, int64 now_us)
{
	return peer->state != PEER_STREAMING && now_us >= peer->timer_us;
}

/* ---- connecting ---- */

static void
log_notice(void *argument, const char *message)
{
	Peer	   *peer = argument;

	ereport(DEBUG1,
			(errmsg_internal("node \"%s\" reports: %s", peer->member.node_name, message)));
}

static void
begin_attempt(Peer *peer, const TransportIdentity *self, int64 now_us)
{
	char		why[LINK_ERROR_BYTES];
	ResolverState resolved = resolver_run(&peer->resolver, now_us, why, sizeof(why));

	if (resolved == RESOLVER_WAITS)
	{
		peer->timer_us = now_us + RESOLVER_LOOK_US;
		return;
	}
	if (now_us < peer->refused_until_us && !peer->resolver.has_moved)
	{
		wait_after_refusal(peer, peer->refused_until_us, now_us);
		return;
	}
	peer->refused_until_us = 0;
	peer->resolver.has_moved = false;
	peer->state = PEER_CONNECTING;
	peer->timer_us = now_us + CONNECT_TIMEOUT_US;
	peer->is_taken = false;
	/* libpq's own complaint would quote a part of the text, which may be the password. */
	if (!conninfo_is_valid(peer->member.conninfo))
	{
		peer_lose(peer, "its connection string is malformed", now_us);
		return;
	}
	if (resolved == RESOLVER_FAILED)
	{
		peer_lose(peer, why, now_us);
		return;
	}
	ReserveExternalFD();
	peer->connection = login_start(&peer->member, &peer->resolver, self, peer->kind);
	if (peer->connection == NULL)
	{
		ReleaseExternalFD();
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("out of memory"),
				 errdetail("libpq could not make a connection object.")));
	}
	peer->socket_changed = true;
	if (PQstatus(peer->connection) == CONNECTION_BAD)
	{
		peer_lose(peer, PQerrorMessage(peer->connection), now_us);
		return;
	}
	PQsetNoticeProcessor(peer->connection, log_notice, peer);
	peer->wanted_events = WL_SOCKET_WRITEABLE;
}

static void
send_handshake(Peer *peer, const TransportIdentity *self, int64 now_us)
{
	int			flushed = login_call_stream(peer->connection, peer->kind, &peer->member, self, peer->version);

	if (flushed < 0)
	{
		peer_lose(peer, PQerrorMessage(peer->connection), now_us);
		return;
	}
	peer->state = PEER_HANDSHAKE;
	peer->flush_pending = flushed > 0;
	peer->wanted_events = WL_SOCKET_READABLE | (peer->flush_pending ? WL_SOCKET_WRITEABLE : 0);
}

/* All walsenders are taken, or there are none (max_wal_senders = 0), or the role may not be one (REPLICATION). */
static bool
lacks_walsender(const Peer *peer, int refusal)
{
	return peer->kind == LINK_WALSENDER && (refusal == ERRCODE_TOO_MANY_CONNECTIONS || refusal == ERRCODE_INSUFFICIENT_PRIVILEGE);
}

/* Nothing that passes by itself soon: a password, pg_hba.conf, a database that is not there. */
static bool
is_refused_for_long(int refusal)
{
	return refusal == ERRCODE_INVALID_PASSWORD || refusal == ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION ||
		refusal == ERRCODE_INVALID_CATALOG_NAME || refusal == ERRCODE_INSUFFICIENT_PRIVILEGE;
}

/* Where a walsender is refused an ordinary connection is asked for at once.  Whatever becomes of that, the next attempt begins with a walsender. */
static void
lose_login(Peer *peer, int64 now_us)
{
	char		why[LINK_ERROR_BYTES];
	int			refusal = login_refusal(peer->connection);

	login_error(peer->connection, why, sizeof(why));
	if (lacks_walsender(peer, refusal))
	{
		ereport(DEBUG1, (errmsg_internal("node \"%s\" has no walsender for this node: %s", peer->member.node_name, why)));
		ask_otherwise(peer, LINK_ORDINARY, peer->version, now_us);
	}
	else if (is_refused_for_long(refusal))
		be_refused(peer, why, now_us);
	else
	{
		resolver_note_bad(&peer->resolver);
		peer_lose(peer, why, now_us);
		if (refusal == ERRCODE_CANNOT_CONNECT_NOW)
			peer->timer_us = now_us + STARTING_RETRY_US;
	}
}

static void
advance_connecting(Peer *peer, const TransportIdentity *self, int64 now_us)
{
	PostgresPollingStatusType status = PQconnectPoll(peer->connection);
	bool		is_taken = PQstatus(peer->connection) != CONNECTION_STARTED;

	/* It may try several addresses. */
	if (is_taken != peer->is_taken)
		peer->timer_us = now_us + (is_taken ? LOGIN_TIMEOUT_US : CONNECT_TIMEOUT_US);
	peer->is_taken = is_taken;

	/* libpq may have gone on to another address, perhaps with a socket of the same number: only a new set is surely right. */
	peer->socket_changed = true;
	switch (status)
	{
		case PGRES_POLLING_READING:
			peer->wanted_events = WL_SOCKET_READABLE;
			break;
		case PGRES_POLLING_WRITING:
			peer->wanted_events = WL_SOCKET_WRITEABLE;
			break;
		case PGRES_POLLING_OK:
			send_handshake(peer, self, now_us);
			break;
		default:
			lose_login(peer, now_us);
			break;
	}
}

/* ---- handshake and streaming ---- */

/* The other end says goodbye; its last words go to the log. */
static void
lose_to_result(Peer *peer, int64 now_us)
{
	PGresult   *result = PQisBusy(peer->connection) ? NULL : PQgetResult(peer->connection);
	const char *message = result != NULL ? PQresultErrorMessage(result) : "";

	if (message[0] == '\0')
		message = PQerrorMessage(peer->connection);
	if (message[0] == '\0')
		message = "the other node ended the stream";
	peer_lose(peer, message, now_us);
	PQclear(result);
}

/* Also notices that the other end has left. */
char *
peer_next_answer(Peer *peer, int *length, int64 now_us)
{
	char	   *data = NULL;

	if (!peer->has_input)
		return NULL;
	*length = PQgetCopyData(peer->connection, &data, true);
	if (*length > 0)
		return data;
	peer->has_input = false;
	if (*length < 0)
		lose_to_result(peer, now_us);
	return NULL;
}

static bool
has_sqlstate(const PGresult *result, int sqlstate)
{
	const char *field = result != NULL ? PQresultErrorField(result, PG_DIAG_SQLSTATE) : NULL;

	return field != NULL && strcmp(field, unpack_sql_state(sqlstate)) == 0;
}

/* All that it says in a handshake but that its worker does not run yet: it is another node, or of another cluster, or this one is none of its members. */
static bool
is_refused_by_node(const PGresult *result)
{
	return has_sqlstate(result, ERRCODE_PROTOCOL_VIOLATION) || has_sqlstate(result, ERRCODE_INSUFFICIENT_PRIVILEGE) ||
		has_sqlstate(result, ERRCODE_FEATURE_NOT_SUPPORTED) || has_sqlstate(result, TRANSPORT_SQLSTATE_REMOVED) ||
		has_sqlstate(result, TRANSPORT_SQLSTATE_OTHER_GENERATION) || has_sqlstate(result, TRANSPORT_SQLSTATE_FORGOTTEN);
}

/* The worker hears of it: it is not a failure that passes. */
static void
note_refusal(Peer *peer, const PGresult *result, int sqlstate)
{
	const char *detail = PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL);

	if (peer->refusal != NULL)
		pfree(peer->refusal);
	peer->refusal_sqlstate = sqlstate;
	peer->refusal = MemoryContextStrdup(GetMemoryChunkContext(peer), detail != NULL ? detail : "The node gave no detail.");
}

/* The server there is well, and its node is not: its worker can't run, and that is why. */
static void
note_stopped_node(Peer *peer, const PGresult *result)
{
	const char *why = result != NULL ? PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL) : NULL;

	if (why == NULL || !has_sqlstate(result, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE))
		return;
	peer->report.node_has_stopped = true;
	strlcpy(peer->report.error, why, sizeof(peer->report.error));
}

/*
 * What an older build refuses for its version is offered again in an older one, at once.  (A few other refusals have that SQLSTATE too; they come again
 * for the older version, and the round begins anew with the newest.)
 */
static void
refused_handshake(Peer *peer, const PGresult *result, int64 now_us)
{
	const char *message = result != NULL ? PQresultErrorMessage(result) : "";

	if (has_sqlstate(result, ERRCODE_PROTOCOL_VIOLATION) && peer->version > TRANSPORT_OLDEST_VERSION)
	{
		ereport(DEBUG1, (errmsg_internal("node \"%s\" refuses version %d: %s", peer->member.node_name, peer->version, message)));
		ask_otherwise(peer, peer->kind, peer->version - 1, now_us);
		return;
	}
	peer->version = TRANSPORT_NEWEST_VERSION;
	if (has_sqlstate(result, TRANSPORT_SQLSTATE_FORGOTTEN))
		note_refusal(peer, result, TRANSPORT_SQLSTATE_FORGOTTEN);
	if (has_sqlstate(result, TRANSPORT_SQLSTATE_OUTDATED))
		note_refusal(peer, result, TRANSPORT_SQLSTATE_OUTDATED);
	peer->says_removed = has_sqlstate(result, TRANSPORT_SQLSTATE_REMOVED);
	if (has_sqlstate(result, TRANSPORT_SQLSTATE_LEFT_BEHIND) && PQresultErrorField(result, PG_DIAG_CONSTRAINT_NAME) != NULL)
		strlcpy(peer->successor, PQresultErrorField(result, PG_DIAG_CONSTRAINT_NAME), sizeof(peer->successor));
	if (is_refused_by_node(result))
		be_refused(peer, message, now_us);
	else
		peer_lose(peer, message[0] != '\0' ? message : "the other node did not open the stream", now_us);
	note_stopped_node(peer, result);
	if (peer->says_removed || has_sqlstate(result, TRANSPORT_SQLSTATE_OTHER_GENERATION))
		wait_after_refusal(peer, now_us + REMOVED_RETRY_US, now_us);
}

/* Else the kernel would hold megabytes for a slow link.  Where there is no such option urgent frames wait longer. */
static void
limit_unsent(const Peer *peer)
{
#ifdef TCP_NOTSENT_LOWAT
	int			bytes = UNSENT_BYTES;

	(void) setsockopt(PQsocket(peer->connection), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof(bytes));
#endif
}

static void
read_handshake(Peer *peer, int64 now_us)
{
	PGresult   *result;

	if (PQisBusy(peer->connection))
		return;
	result = PQgetResult(peer->connection);
	if (result == NULL || PQresultStatus(result) != PGRES_COPY_BOTH)
	{
		refused_handshake(peer, result, now_us);
		PQclear(result);
		return;
	}
	PQclear(result);
	if (TRANSPORT_LOG_FORMAT(peer->version) < log_format_in_force())
	{
		peer->version = TRANSPORT_NEWEST_VERSION;
		peer_lose(peer, "it runs an older build, which does not understand the format of the cluster's log", now_us);
		return;
	}

	limit_unsent(peer);
	peer->state = PEER_STREAMING;
	peer->says_removed = peer->reported_removed = false;
	peer->streaming_since_us = now_us;
	peer->counters.links_established++;
	report_state(peer, LINK_UP, "");
	resolver_note_good(&peer->resolver, PQhostaddr(peer->connection));
	peer->has_input = true;
}

/* Gives libpq the frame that is to go next, and returns its length; 0: the connection is broken, or libpq got no memory. */
static uint32
hand_over_next(Peer *peer, FrameQueue *queue)
{
	uint32		length;
	const char *frame = frame_queue_first(queue, &length);

	if (PQputCopyData(peer->connection, frame, (int) length) <= 0)
		return 0;
	frame_queue_remove_first(queue);
	peer->counters.frames_sent++;
	peer->counters.bytes_sent += length;
	return length;
}

/* So much at a time as nothing urgent may overtake.  False: see hand_over_next. */
static bool
hand_over(Peer *peer)
{
	FrameQueue *queue;
	size_t		handed_over = 0;

	while (handed_over < HANDOVER_BYTES && (queue = next_queue(peer)) != NULL)
	{
		uint32		length = hand_over_next(peer, queue);

		if (length == 0)
			return false;
		handed_over += length;
	}
	return true;
}

/* Also for HANDSHAKE, where the queues are empty and it only pushes the CALL out. */
void
peer_flush(Peer *peer, int64 now_us)
{
	int			flushed;

	if (peer->state != PEER_STREAMING && peer->state != PEER_HANDSHAKE)
		return;
	if (!peer->flush_pending && next_queue(peer) == NULL)
		return;

	flushed = peer->flush_pending ? PQflush(peer->connection) : 0;
	while (flushed == 0 && next_queue(peer) != NULL)
		flushed = hand_over(peer) ? PQflush(peer->connection) : -1;
	if (flushed < 0)
	{
		peer_lose(peer, PQerrorMessage(peer->connection), now_us);
		return;
	}
	peer->flush_pending = flushed > 0;
	peer->wanted_events = WL_SOCKET_READABLE | (peer->flush_pending ? WL_SOCKET_WRITEABLE : 0);
}

static void
advance_established(Peer *peer, uint32 ready_events, int64 now_us)
{
	if (ready_events & WL_SOCKET_READABLE)
	{
		if (!PQconsumeInput(peer->connection))
		{
			peer_lose(peer, PQerrorMessage(peer->connection), now_us);
			return;
		}
		if (peer->state == PEER_HANDSHAKE)
			read_handshake(peer, now_us);
		else
			peer->has_input = true;
	}
	if (ready_events & WL_SOCKET_WRITEABLE)
		peer_flush(peer, now_us);
}

void
peer_advance(Peer *peer, const TransportIdentity *self, uint32 ready_events, int64 now_us)
{
	bool		timer_is_due = peer_timer_is_due(peer, now_us);

	switch (peer->state)
	{
		case PEER_BACKOFF:
			if (timer_is_due)
				begin_attempt(peer, self, now_us);
			break;
		case PEER_CONNECTING:
			if (ready_events != 0)
				advance_connecting(peer, self, now_us);
			else if (timer_is_due)
			{
				resolver_note_bad(&peer->resolver);
				peer_lose(peer, peer->is_taken ? "connected, but no answer to the login within 10 seconds" : "no connection within 2 seconds", now_us);
			}
			break;
		case PEER_HANDSHAKE:
			if (ready_events != 0)
				advance_established(peer, ready_events, now_us);
			else if (timer_is_due)
				peer_lose(peer, "connected, but no answer to the handshake within 10 seconds", now_us);
			break;
		case PEER_STREAMING:
			if (ready_events != 0)
				advance_established(peer, ready_events, now_us);
			break;
	}
}

/* ---- life ---- */

Peer *
peer_create(const TransportPeer *member)
{
	Peer	   *peer = palloc0(sizeof(Peer));

	peer->member = *member;
	peer->state = PEER_BACKOFF;
	peer->timer_us = 0;			/* at once */
	peer->event_position = -1;
	resolver_set_conninfo(&peer->resolver, member->conninfo);
	peer->report.state = LINK_CONNECTING;
	peer->report.since = GetCurrentTimestamp();
	peer->reported_up = true;	/* what the core takes for granted of a new member: it is to be told that it is not so yet */
	peer->version = TRANSPORT_NEWEST_VERSION;
	frame_queue_init(&peer->urgent);
	frame_queue_init(&peer->queue);
	return peer;
}

void
peer_destroy(Peer *peer)
{
	close_connection(peer);
	resolver_forget(&peer->resolver);
	if (peer->refusal != NULL)
		pfree(peer->refusal);
	frame_queue_free(&peer->urgent);
	frame_queue_free(&peer->queue);
	pfree(peer);
}

void
peer_update_member(Peer *peer, const TransportPeer *member, int64 now_us)
{
	bool		reconnect = strcmp(peer->member.conninfo, member->conninfo) != 0;

	peer->member = *member;
	if (reconnect)
	{
		resolver_set_conninfo(&peer->resolver, member->conninfo);
		peer_lose(peer, "its connection string has changed", now_us);
		peer->failures = 0;
		peer_hurry(peer, now_us);
	}
}
