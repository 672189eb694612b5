/*
 * commit_groups.c
 *	  Applies the publisher's waiting transactions in one local transaction, so that they share one
 *	  wait for the quorum.  If a COMMIT message is directly followed by a BEGIN that has arrived
 *	  already, the server's worker is not given that COMMIT.
 *
 * Process: apply and table sync workers of subscriptions in the quorum database.
 *
 * Must never report a position beyond a withheld COMMIT to the publisher before the group has
 * committed, and never wait for a message in order to fill a group.
 *
 * Locks: those of the changes, until the group ends.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_subscription.h"
#include "commands/trigger.h"
#include "port/pg_bswap.h"
#include "replication/logicalproto.h"
#include "replication/worker_internal.h"
#include "utils/inval.h"

#include "base/util/monotonic_clock.h"
#include "log/entries/chunk.h"
#include "replica/subscriptions/commit_groups.h"
#include "replica/subscriptions/manager.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/rows/change_store.h"

#define GROUP_MAX_TRANSACTIONS 1000 /* each update of a row passes the group's earlier versions */
#define GROUP_MAX_BYTES (LOG_ENTRY_MAX_BYTES / 2)	/* chunks would cost more round trips */
#define GROUP_MAX_MS 100

/* From the chapters on streaming and logical replication in PostgreSQL's protocol. */
#define DATA_MESSAGE 'w'
#define DATA_HEADER_BYTES 25	/* the type, two positions and a time */
#define COMMIT_LSN_OFFSET (DATA_HEADER_BYTES + 2)
#define COMMIT_BYTES (COMMIT_LSN_OFFSET + 24)
#define KEEPALIVE_MESSAGE 'k'
#define KEEPALIVE_BYTES 18		/* the last one asks for a reply */
#define FEEDBACK_MESSAGE 'r'
#define FEEDBACK_POSITIONS 3	/* written, flushed, applied; they follow the type */

/* Positions are those of the publisher's commit records. */
static struct
{
	int			withheld;		/* COMMIT messages */
	XLogRecPtr	first_withheld_lsn;
	XLogRecPtr	last_withheld_lsn;
	int64		began_us;
	bool		disables_on_error;	/* the subscription's option, which is off meanwhile */
	bool		must_end;
}			group;

/* What was read after a COMMIT that the worker has been given.  libpq's buffer still holds it. */
static struct
{
	char	   *buffer;
	int			length;			/* 0: nothing; negative: the end of the stream */
}			next;

static const WalReceiverFunctionsType *server = NULL;
static XLogRecPtr single_until_lsn = InvalidXLogRecPtr; /* of a group that has failed */
static bool has_failed = false;

void
commit_groups_start(const WalReceiverFunctionsType *functions)
{
	server = functions;
	single_until_lsn = subscriptions_failed_group_lsn(MySubscription->oid, MyLogicalRepWorker->relid);
}

/* ---- receiving ---- */

/* Returns 0 for anything but a message of the logical replication protocol. */
static char
type_of(const char *buffer, int length)
{
	return length > DATA_HEADER_BYTES && buffer[0] == DATA_MESSAGE ? buffer[DATA_HEADER_BYTES] : '\0';
}

static XLogRecPtr
lsn_at(const char *bytes)
{
	uint64		lsn;

	memcpy(&lsn, bytes, sizeof(lsn));
	return pg_ntoh64(lsn);
}

/* The publisher sends one whenever it has nothing else, until its position has been confirmed. */
static bool
is_idle_keepalive(const char *buffer, int length)
{
	return length == KEEPALIVE_BYTES && buffer[0] == KEEPALIVE_MESSAGE && buffer[length - 1] == 0;
}

static bool
may_withhold(XLogRecPtr commit_lsn)
{
	/* The server decides on SKIP at each BEGIN, and clears it at the next commit. */
	if (group.must_end || commit_lsn <= single_until_lsn || MySubscription->skiplsn != InvalidXLogRecPtr)
		return false;
	return group.withheld + 1 < GROUP_MAX_TRANSACTIONS && change_store_length() < GROUP_MAX_BYTES &&
		(group.withheld == 0 || ms_since(group.began_us) < GROUP_MAX_MS);
}

static void
withhold(XLogRecPtr commit_lsn)
{
	/* Deferred triggers must see the end of their own transaction, not that of the group. */
	AfterTriggerFireDeferred();
	AcceptInvalidationMessages();	/* as at the start of a transaction */
	if (group.withheld++ == 0)
	{
		group.first_withheld_lsn = commit_lsn;
		group.began_us = monotonic_us();

		/* An error takes good transactions with it now, so the worker must get another attempt. */
		group.disables_on_error = MySubscription->disableonerr;
		MySubscription->disableonerr = false;
	}
	group.last_withheld_lsn = commit_lsn;
	in_remote_transaction = false;	/* as the BEGIN that follows expects */
}

/* *buffer is a COMMIT.  Leaves that there, or the BEGIN after it, and returns the length. */
static int
look_past_commit(WalReceiverConn *connection, char **buffer, pgsocket *wait_socket)
{
	static char commit[COMMIT_BYTES];
	XLogRecPtr	commit_lsn = lsn_at(*buffer + COMMIT_LSN_OFFSET);
	int			length;

	if (!may_withhold(commit_lsn))
		return COMMIT_BYTES;
	memcpy(commit, *buffer, COMMIT_BYTES);
	do
		length = (server->walrcv_receive) (connection, buffer, wait_socket);
	while (is_idle_keepalive(*buffer, length));
	if (type_of(*buffer, length) == LOGICAL_REP_MSG_BEGIN)
	{
		withhold(commit_lsn);
		return length;
	}
	next.buffer = *buffer;
	next.length = length;
	*buffer = commit;
	return COMMIT_BYTES;
}

int
commit_groups_receive(WalReceiverConn *connection, char **buffer, pgsocket *wait_socket,
					  bool records_progress)
{
	int			length = next.length;
	char		type;

	if (length != 0)
	{
		*buffer = next.buffer;
		next.length = 0;
		return length;
	}

	/* The server makes no use of ORIGIN, but refuses it once a local transaction has begun. */
	do
	{
		length = (server->walrcv_receive) (connection, buffer, wait_socket);
		type = type_of(*buffer, length);
	} while (type == LOGICAL_REP_MSG_ORIGIN && group.withheld > 0);

	/* Its lock keeps readers out, so it is not held for longer than on the publisher. */
	if (type == LOGICAL_REP_MSG_TRUNCATE)
		group.must_end = true;

	/* A commit that does not wait for the quorum is left as it is. */
	if (type == LOGICAL_REP_MSG_COMMIT && length == COMMIT_BYTES && IsTransactionState() &&
		(records_progress || !capture_is_empty()))
		return look_past_commit(connection, buffer, wait_socket);
	return length;
}

/* ---- feedback ---- */

/*
 * The worker knows of no commit that is still to be flushed, so it confirms all that it has
 * received.  The publisher sends a transaction again unless a position beyond the start of its
 * commit record has been confirmed.
 */
void
commit_groups_send(WalReceiverConn *connection, const char *buffer, int length)
{
	uint64		limit = pg_hton64(group.first_withheld_lsn);
	char	   *copy;

	if (group.withheld == 0)
	{
		(server->walrcv_send) (connection, buffer, length);
		return;
	}
	if (length < 1 + FEEDBACK_POSITIONS * (int) sizeof(limit) || buffer[0] != FEEDBACK_MESSAGE)
		elog(ERROR, "unexpected message to the publisher within a group of transactions");
	copy = memcpy(palloc(length), buffer, length);
	for (int i = 0; i < FEEDBACK_POSITIONS; i++)
	{
		char	   *position = copy + 1 + i * sizeof(limit);

		if (lsn_at(position) > group.first_withheld_lsn)
			memcpy(position, &limit, sizeof(limit));
	}
	(server->walrcv_send) (connection, copy, length);
	pfree(copy);
}

/* ---- the end of a group ---- */

void
commit_groups_end(bool has_committed)
{
	group.must_end = false;
	if (group.withheld == 0)
		return;
	if (has_committed)
	{
		MySubscription->disableonerr = group.disables_on_error;
		group.withheld = 0;
		return;
	}

	/* The worker is about to exit.  The group stays open, so that it confirms nothing more. */
	has_failed = true;
	subscriptions_note_failed_group(MySubscription->oid, MyLogicalRepWorker->relid, group.last_withheld_lsn);
}

/*
 * The server's context has the position of the failed transaction, for administrators to skip it.
 * To advance the origin to there now would lose the transactions before it in the group.
 */
void
commit_groups_filter_message(ErrorData *error)
{
	if (has_failed && error->elevel == ERROR)
		error->context = pstrdup("applying a group of remote transactions, which will be applied again "
								 "one at a time");
}
