/*
 * notification.c
 *	  The write set operation that carries a notification; see notification.h.
 *
 * Must never keep an entry from being applied.  A listening session that leaves its transaction
 * open can fill the server's NOTIFY queue.  This node's listeners then miss notifications, and the
 * server log says so.
 *
 * Locks: that of the NOTIFY queue, briefly.
 */
#include "postgres.h"

#include "commands/async.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "utils/fmgrprotos.h"

#include "base/util/monotonic_clock.h"
#include "log/entries/notification.h"

#define QUEUE_LIMIT 0.95
#define LONGEST_PAYLOAD (BLCKSZ - NAMEDATALEN - 128 - 1)	/* the server's limit */
#define REPORT_INTERVAL_MS 60000

bool
notification_queue_is_full(void)
{
	return DatumGetFloat8(DirectFunctionCall1(pg_notification_queue_usage, (Datum) 0)) > QUEUE_LIMIT;
}

void
notification_put(StringInfo buffer, uint64 flags, const char *channel, const char *payload)
{
	pq_sendbyte(buffer, WRITESET_NOTIFICATION);
	pq_sendint64(buffer, flags);
	writeset_put_text(buffer, channel);
	writeset_put_text(buffer, payload);
}

static void
report_full_queue(void)
{
	static int64 reported_at = 0;

	if (reported_at != 0 && ms_since(reported_at) < REPORT_INTERVAL_MS)
		return;
	reported_at = monotonic_us();
	ereport(WARNING,
			(errmsg("notifications of other nodes are lost here: the NOTIFY queue is full"),
			 errdetail("A listening session with an open transaction prevents cleanup of the queue.")));
}

void
notification_apply(WriteSetReader *reader, bool was_sent_here)
{
	char	   *channel = writeset_read_text(reader);
	char	   *payload = writeset_read_text(reader);

	if (channel[0] == '\0' || strlen(channel) >= NAMEDATALEN || strlen(payload) > LONGEST_PAYLOAD)
		writeset_malformed("a notification has a wrong length");
	(void) pg_verifymbstr(channel, (int) strlen(channel), false);
	(void) pg_verifymbstr(payload, (int) strlen(payload), false);
	if (was_sent_here)
		return;
	if (notification_queue_is_full())
		report_full_queue();
	else
		Async_Notify(channel, payload);
}
