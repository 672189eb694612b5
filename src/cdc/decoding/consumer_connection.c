/*
 * consumer_connection.c
 *	  The parts of the replication protocol that an output plugin does not see.
 *
 * The walsender has no hooks, but sends everything through PqCommMethods.  While it streams a cluster
 * slot, our methods put the consumer's position into keepalives, and end the stream if this node
 * shuts down or falls out of the cluster.
 *
 * Must never let a real LSN reach the consumer of a cluster slot in a keepalive.
 *
 * Process: logical walsenders of quorum.database.
 */
#include "postgres.h"
#undef ENABLE_GSS				/* as in hooks.c */

#include "access/xact.h"
#include "access/xlog.h"
#include "libpq/libpq.h"
#include "port/pg_bswap.h"
#include "replication/slot.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/util/postmaster_state.h"
#include "cdc/decoding/consumer_connection.h"
#include "cdc/decoding/diversion.h"
#include "cdc/decoding/plugin_wrapper.h"
#include "log/markers/markers.h"

#define CHECK_INTERVAL_MS 1000

/* Message types of the protocol. */
#define COPY_BOTH_RESPONSE 'W'
#define COPY_DATA 'd'
#define COPY_DONE 'c'
#define ERROR_RESPONSE 'E'

/* A keepalive is COPY_DATA with this letter, a position, the time, and whether to reply. */
#define KEEPALIVE 'k'
#define KEEPALIVE_BYTES (1 + 8 + 8 + 1)

static bool is_consumer = false;
static const PQcommMethods *server_methods;

static struct
{
	LogicalDecodingContext *ctx;	/* NULL: no cluster slot is being served */
	bool		is_copying;		/* between COPY_BOTH_RESPONSE and COPY_DONE */
	XLogRecPtr	start_position;
	XLogRecPtr	position;
	XLogRecPtr	highest_position;	/* that the consumer may have confirmed so far */
	bool		is_held;		/* see consumer_note_message() */
	XLogRecPtr	reported_position;	/* in the last keepalive */
}			stream;

static TimeoutId check_timer = MAX_TIMEOUTS;

/* ---- reasons to end the stream ---- */

/* Its confirmations are above every LSN, so they would release all commits at once. */
static void
refuse_synchronous_standby(void)
{
	if (MyWalSnd->sync_standby_priority > 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the consumer of a cluster slot cannot be a synchronous standby"),
				 errdetail("Its application_name matches synchronous_standby_names."),
				 errhint("Change one of them.")));
}

/*
 * At a shutdown the walsender waits until the consumer has confirmed the last LSN, which this one
 * never does.  There is no need to wait, because the consumer can continue on any node.
 */
static void
exit_at_shutdown(void)
{
	if (!server_is_stopping())
		return;
	whereToSendOutput = DestNone;
	proc_exit(0);
}

/* The signal sets the latch, which is all that is needed to wake an idle walsender. */
static void
wake_up(void)
{
}

/* ---- PqCommMethods ---- */

static XLogRecPtr
keepalive_position(void)
{
	return stream.is_held ? stream.start_position : stream.position;
}

static void
put_keepalive(bool wants_reply)
{
	char		message[KEEPALIVE_BYTES] = {KEEPALIVE};
	uint64		position = pg_hton64(keepalive_position());
	uint64		now = pg_hton64((uint64) GetCurrentTimestamp());

	memcpy(message + 1, &position, sizeof(position));
	memcpy(message + 1 + sizeof(position), &now, sizeof(now));
	message[KEEPALIVE_BYTES - 1] = wants_reply ? 1 : 0;
	stream.reported_position = keepalive_position();
	server_methods->putmessage_noblock(COPY_DATA, message, sizeof(message));
}

static void
put_message_noblock(char type, const char *data, size_t length)
{
	if (stream.is_copying && type == COPY_DATA && length == KEEPALIVE_BYTES && data[0] == KEEPALIVE)
	{
		bool		wants_reply = data[KEEPALIVE_BYTES - 1] != 0;

		if (wants_reply)
			exit_at_shutdown();
		put_keepalive(wants_reply);
		return;
	}
	if (type == COPY_DONE)
		stream.is_copying = false;
	server_methods->putmessage_noblock(type, data, length);
}

/* The walsender calls this after each WAL record, and before each sleep. */
static int
flush_if_writable(void)
{
	if (stream.is_copying)
	{
		bool		is_due = !get_timeout_active(check_timer);

		if (is_due)
		{
			exit_at_shutdown();
			diversion_check_node();
			enable_timeout_after(check_timer, CHECK_INTERVAL_MS);
		}
		refuse_synchronous_standby();

		/*
		 * The server sends no keepalives to a consumer that has confirmed more than its WAL.  But only
		 * they let a consumer advance past entries that have nothing for it.
		 */
		if (stream.reported_position < keepalive_position() &&
			(is_due || stream.ctx->reader->EndRecPtr >= GetFlushRecPtr(NULL)))
			put_keepalive(false);
	}
	return server_methods->flush_if_writable();
}

/* The server is about to stream a logical slot, and consumer_begin_stream() was not called. */
static void
check_other_slot(void)
{
	const char *slot = NameStr(MyReplicationSlot->data.name);
	const char *plugin = NameStr(MyReplicationSlot->data.plugin);

	/* The server would skip every transaction, because all of them are below the position. */
	if (lsn_is_position(MyReplicationSlot->data.confirmed_flush))
	{
		diversion_remember();
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot stream cluster slot \"%s\" without pg_quorum's plugin wrapper", slot),
				 errdetail("The server has loaded the output plugin \"%s\" directly.", plugin),
				 errhint("Check that the directory \"%s\" has a link for the plugin, and that the "
						 "session does not set dynamic_library_path.", PLUGIN_LINK_DIRECTORY)));
	}
	if (quorum_cluster_slots && !quorum_local_slot && own_database_tag() == 0 &&
		!plugin_wrapper_is_installed(plugin))
		ereport(WARNING,
				(errmsg("replication slot \"%s\" does not survive a failover", slot),
				 errdetail("The directory \"%s\" has no link for the output plugin \"%s\".",
						   PLUGIN_LINK_DIRECTORY, plugin),
				 errhint("Add the link on all nodes, and create the slot again.")));
}

/* The body of ERROR_RESPONSE is a list of strings, each of which begins with the field's letter. */
static bool
has_field(const char *fields, size_t length, char letter, const char *value)
{
	for (size_t at = 0; at < length && fields[at] != '\0'; at += strlen(fields + at) + 1)
		if (fields[at] == letter)
			return strcmp(fields + at + 1, value) == 0;
	return false;
}

static int
put_message(char type, const char *data, size_t length)
{
	if (type == COPY_BOTH_RESPONSE && stream.ctx != NULL)
		stream.is_copying = true;
	else if (type == COPY_BOTH_RESPONSE && MyReplicationSlot != NULL && SlotIsLogical(MyReplicationSlot))
		check_other_slot();
	else if (type == ERROR_RESPONSE && stream.ctx != NULL)
	{
		/*
		 * This covers errors of the plugin and of the server too, such as missing WAL.  A node that
		 * can serve no slot, as without a quorum, refuses logins anyway, and only while that lasts.
		 */
		if (has_field(data, length, PG_DIAG_SEVERITY_NONLOCALIZED, "ERROR") &&
			!has_field(data, length, PG_DIAG_SQLSTATE, unpack_sql_state(ERRCODE_CANNOT_CONNECT_NOW)))
			diversion_remember();
		memset(&stream, 0, sizeof(stream));
	}
	return server_methods->putmessage(type, data, length);
}

/* ---- the stream ---- */

static void
end_stream(void *ctx)
{
	if (stream.ctx == ctx)
		memset(&stream, 0, sizeof(stream));
}

void
consumer_begin_stream(LogicalDecodingContext *ctx)
{
	MemoryContextCallback *at_end = MemoryContextAllocZero(ctx->context, sizeof(*at_end));

	SyncRepInitConfig();
	refuse_synchronous_standby();
	if (check_timer == MAX_TIMEOUTS)
		check_timer = RegisterTimeout(USER_TIMEOUT, wake_up);
	at_end->func = end_stream;
	at_end->arg = ctx;
	MemoryContextRegisterResetCallback(ctx->context, at_end);
	stream.ctx = ctx;
}

void
consumer_set_position(XLogRecPtr position)
{
	if (XLogRecPtrIsInvalid(stream.start_position))
		stream.start_position = position;
	stream.position = position;
	stream.highest_position = Max(stream.highest_position, position);
}

/*
 * psycopg2 and the JDBC driver confirm a keepalive by themselves if the application has confirmed the
 * start of the last message, or more.  That proves that it has stored the message only if no earlier
 * position was as high.  Otherwise keepalives must say nothing new, until there is such a message.
 */
void
consumer_note_message(XLogRecPtr start, XLogRecPtr wal_end)
{
	stream.is_held = start <= stream.highest_position;
	stream.highest_position = Max(stream.highest_position, wal_end);
}

bool
consumer_is_held(void)
{
	return stream.is_held;
}

/* ---- login ---- */

/* The session's first transaction ends after the settings of its role and database were applied. */
pg_attribute_hot void
consumer_xact(XactEvent event)
{
	static PQcommMethods methods;

	if (!is_consumer || server_methods != NULL || event != XACT_EVENT_PRE_COMMIT)
		return;
	if (!in_quorum_database())
	{
		is_consumer = false;
		return;
	}
	server_methods = PqCommMethods;
	methods = *server_methods;
	methods.putmessage = put_message;
	methods.putmessage_noblock = put_message_noblock;
	methods.flush_if_writable = flush_if_writable;
	PqCommMethods = &methods;
	plugin_wrapper_enable();
}

void
consumer_note_login(const Port *port, int status)
{
	if (status != STATUS_OK || !am_db_walsender)
		return;
	if (strcmp(port->database_name, quorum_database) == 0)
		diversion_check_login();
	is_consumer = true;
}
