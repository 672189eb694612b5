/*
 * messages.c
 *	  Queues that all nodes see: quorum.receive() and extend(), which take effect at once.  What goes with the caller's transaction is in the extension's script.
 *
 * Which message?  The first that is ready.  Consumers of one node keep out of each other's way by a lock that none waits for.  Those of several nodes would all take the first one, and all
 * but one would lose; so once that has happened a node takes for a while from its own share, a part of the messages by their ids, and from the others' only if that is empty.
 *
 * Process: client backends.
 *
 * Locks: see at_once.h; a heavyweight lock for each message that is being taken, never waited for.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "common/hashfn.h"
#include "common/pg_prng.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/jsonb.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/timestamp.h"

#include "api/services/at_once.h"
#include "api/services/messages.h"
#include "api/services/names.h"
#include "base/node/shmem.h"
#include "base/util/monotonic_clock.h"
#include "ipc/lease_clock.h"
#include "transaction/capture/lock_guard.h"

PG_FUNCTION_INFO_V1(quorum_receive);
PG_FUNCTION_INFO_V1(quorum_extend);

#define MOST_MESSAGES 100		/* each is locked for a moment, in a table that all sessions share */
#define MOST_BYTES (190 * 1024)	/* in one entry of the log; the script limits a body to less */
#define ROW_BYTES 160			/* of a message there, beside its names, which stand there twice, and its body */
#define MOST_OF_OTHERS 32
#define CONTENTION_MS 5000
#define TAKING_CLASS 0x5156		/* in the tag of the lock for a message; see locks.c */

#define VALUE(message, column) ((message)->values[(column) - 1])
#define IS_NULL(message, column) ((message)->nulls[(column) - 1])

typedef struct Message
{
	Datum		values[MESSAGE_COLUMNS];
	bool		nulls[MESSAGE_COLUMNS];
	LOCKTAG		lock;
} Message;

typedef struct Picking
{
	const AtOnce *entry;
	const char *queue;
	int			most;
	Size		bytes;
	List	   *messages;		/* to be taken */
	List	   *of_others;		/* from the other nodes' shares */
	int			share;
	int			shares;			/* 1: all is ours */
} Picking;

static pg_atomic_uint64 *contended_at_ms = NULL;	/* a consumer of this node has lost against another node's */

static void
initialize_shared(void)
{
	pg_atomic_init_u64(contended_at_ms, 0);
}

const SharedArea messages_area = {
	.name = "pg_quorum messages",
	.pointer = &contended_at_ms,
	.size = sizeof(pg_atomic_uint64),
	.initialize = initialize_shared
};

/* ---- shares ---- */

static void
find_share(Picking *picking)
{
	uint64		contended_at = pg_atomic_read_u64(contended_at_ms);

	picking->share = 0;
	picking->shares = 1;
	if (contended_at == 0 || monotonic_us() / 1000 - (int64) contended_at > CONTENTION_MS)
		return;
	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	picking->shares = 0;
	for (int i = 0; i < QuorumShmem->status.member_count; i++)
	{
		const MemberState *member = &QuorumShmem->status.members[i];

		picking->shares += member->is_witness ? 0 : 1;
		picking->share += !member->is_witness && member->node_id < QuorumShmem->identity.node_id ? 1 : 0;
	}
	LWLockRelease(QuorumShmem->lock);
	picking->shares = Max(picking->shares, 1);
}

static uint64
hash_of_text(Datum value, uint64 seed)
{
	const text *bytes = DatumGetTextPP(value);

	return hash_bytes_extended((const unsigned char *) VARDATA_ANY(bytes), (int) VARSIZE_ANY_EXHDR(bytes), seed);
}

/* ---- picking ---- */

static Message *
read_message(const Picking *picking, HeapTuple row)
{
	Message    *message = palloc(sizeof(Message));
	uint64		hash;

	heap_deform_tuple(row, RelationGetDescr(picking->entry->relation), message->values, message->nulls);
	for (int i = 0; i < MESSAGE_COLUMNS; i++)
		if (!message->nulls[i] && TupleDescAttr(RelationGetDescr(picking->entry->relation), i)->attlen == -1)
			message->values[i] = PointerGetDatum(PG_DETOAST_DATUM_COPY(message->values[i]));
	hash = hash_of_text(VALUE(message, MESSAGE_ID), hash_of_text(VALUE(message, MESSAGE_QUEUE), 0));
	SET_LOCKTAG_ADVISORY(message->lock, MyDatabaseId, (uint32) (hash >> 32), (uint32) hash, TAKING_CLASS);
	return message;
}

/* In the entry.  A body travels as text, which may be much longer than what is stored, or shorter. */
static Size
bytes_of(const Message *message)
{
	Size		names = VARSIZE_ANY_EXHDR(DatumGetPointer(VALUE(message, MESSAGE_QUEUE))) + VARSIZE_ANY_EXHDR(DatumGetPointer(VALUE(message, MESSAGE_ID)));
	Jsonb	   *body = IS_NULL(message, MESSAGE_BODY) ? NULL : DatumGetJsonbP(VALUE(message, MESSAGE_BODY));

	return ROW_BYTES + 2 * names + (body != NULL ? strlen(JsonbToCString(NULL, &body->root, VARSIZE(body))) : 0);
}

static bool
is_full(const Picking *picking)
{
	return list_length(picking->messages) >= picking->most || picking->bytes >= MOST_BYTES;
}

/* Unless another session of this node is just taking it, or it is too much for one entry. */
static void
pick(Picking *picking, Message *message)
{
	Size		bytes = bytes_of(message);

	if (picking->messages != NIL && picking->bytes + bytes > MOST_BYTES)
	{
		picking->bytes = MOST_BYTES;
		return;
	}
	if (LockAcquire(&message->lock, ExclusiveLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return;
	picking->bytes += bytes;
	picking->messages = lappend(picking->messages, message);
}

/* Of a row as it lies there: most that are passed over are never copied. */
static bool
is_due(const Picking *picking, HeapTuple row)
{
	bool		is_null;
	Datum		not_before = column_of_row(row, MESSAGE_NOT_BEFORE, RelationGetDescr(picking->entry->relation), &is_null);

	return is_null || DatumGetTimestampTz(not_before) <= GetCurrentTimestamp();
}

/* Its consumer has not finished it in time. */
static bool
is_overdue(const Picking *picking, HeapTuple row)
{
	TupleDesc	descriptor = RelationGetDescr(picking->entry->relation);
	bool		is_null;		/* never, of one that is taken */
	uint64		renewed = (uint64) DatumGetInt64(column_of_row(row, MESSAGE_RENEWED, descriptor, &is_null));

	return lease_clock_age_ms(renewed) >= DatumGetInt64(column_of_row(row, MESSAGE_TTL_MS, descriptor, &is_null));
}

static bool
is_of_share(const Picking *picking, const Message *message)
{
	return picking->shares == 1 || (int) (hash_of_text(VALUE(message, MESSAGE_ID), 1) % picking->shares) == picking->share;
}

static void
visit(Picking *picking, const char *index_name, bool (*is_wanted) (const Picking *picking, HeapTuple row), void (*visitor) (Picking *picking, Message *message))
{
	Relation	index = index_open(get_relname_relid(index_name, RelationGetNamespace(picking->entry->relation)), AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&key, MESSAGE_QUEUE, BTEqualStrategyNumber, F_TEXTEQ, CStringGetTextDatum(picking->queue));
	scan = systable_beginscan_ordered(picking->entry->relation, index, picking->entry->snapshot, 1, &key);
	while (!is_full(picking) && list_length(picking->of_others) < MOST_OF_OTHERS &&
		   HeapTupleIsValid(row = systable_getnext_ordered(scan, ForwardScanDirection)))
	{
		CHECK_FOR_INTERRUPTS();
		if (!at_once_is_own_change(row) && is_wanted(picking, row))
			visitor(picking, read_message(picking, row));
	}
	systable_endscan_ordered(scan);
	index_close(index, AccessShareLock);
}

static void
visit_ready(Picking *picking, Message *message)
{
	if (is_of_share(picking, message))
		pick(picking, message);
	else
		picking->of_others = lappend(picking->of_others, message);
}

/* One by lot: the other nodes' consumers are at the first. */
static void
pick_of_others(Picking *picking)
{
	int			count = list_length(picking->of_others);
	int			first = (int) pg_prng_uint64_range(&pg_global_prng_state, 0, count - 1);

	for (int i = 0; i < count && picking->messages == NIL; i++)
		pick(picking, list_nth(picking->of_others, (first + i) % count));
}

static void
pick_messages(Picking *picking)
{
	picking->messages = picking->of_others = NIL;
	picking->bytes = 0;
	find_share(picking);
	visit(picking, "message_ready", is_due, visit_ready);
	if (picking->messages == NIL && picking->of_others != NIL)
		pick_of_others(picking);
	picking->of_others = NIL;
	if (picking->messages == NIL)
		visit(picking, "message_taken", is_overdue, pick);
}

/* ---- taking ---- */

static void
set_value(Message *message, MessageColumn column, Datum value)
{
	VALUE(message, column) = value;
	IS_NULL(message, column) = false;
}

/* One that has failed too often is dead. */
static void
take_messages(AtOnce *entry, const Picking *picking, int64 ttl_ms)
{
	int64		place = at_once_place(entry);
	ListCell   *cell;

	foreach(cell, picking->messages)
	{
		Message    *message = lfirst(cell);
		int32		attempt = DatumGetInt32(VALUE(message, MESSAGE_ATTEMPT));
		bool		is_dead = attempt >= DatumGetInt32(VALUE(message, MESSAGE_MAX_ATTEMPTS));
		int64		last_token = IS_NULL(message, MESSAGE_TOKEN) ? 0 : DatumGetInt64(VALUE(message, MESSAGE_TOKEN));

		set_value(message, MESSAGE_STATE, CStringGetTextDatum(is_dead ? "dead" : "taken"));
		set_value(message, MESSAGE_TOKEN, Int64GetDatum(Max(place, last_token + 1)));
		set_value(message, MESSAGE_RENEWED, Int64GetDatum(place));
		set_value(message, MESSAGE_TTL_MS, Int64GetDatum(ttl_ms));
		set_value(message, MESSAGE_ATTEMPT, Int32GetDatum(is_dead ? attempt : attempt + 1));
		at_once_update(entry, message->values, message->nulls, CERTIFIER_UPDATE);
	}
}

/* Other sessions of this node may look at them again. */
static void
release(const Picking *picking)
{
	ListCell   *cell;

	foreach(cell, picking->messages)
		(void) LockRelease(&((Message *) lfirst(cell))->lock, ExclusiveLock, false);
}

static void
put_result(ReturnSetInfo *result, const Picking *picking)
{
	ListCell   *cell;

	foreach(cell, picking->messages)
	{
		const Message *message = lfirst(cell);
		Datum		values[4] = {VALUE(message, MESSAGE_ID), VALUE(message, MESSAGE_TOKEN), VALUE(message, MESSAGE_ATTEMPT), VALUE(message, MESSAGE_BODY)};
		bool		nulls[4] = {false, false, false, IS_NULL(message, MESSAGE_BODY)};

		if (strcmp(TextDatumGetCString(VALUE(message, MESSAGE_STATE)), "taken") == 0)
			tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
}

/* All that were picked have failed too often: there may be others. */
static bool
are_all_dead(const Picking *picking)
{
	ListCell   *cell;

	foreach(cell, picking->messages)
		if (strcmp(TextDatumGetCString(VALUE((Message *) lfirst(cell), MESSAGE_STATE)), "taken") == 0)
			return false;
	return picking->messages != NIL;
}

Datum
quorum_receive(PG_FUNCTION_ARGS)
{
	Picking		picking = {0};
	AtOnce		entry = {0};
	int64		ttl_ms;
	bool		is_committed;

	if (PG_ARGISNULL(0) || PG_ARGISNULL(1) || PG_ARGISNULL(2))
		service_report_null("queue, max and ttl");
	picking.queue = text_to_cstring(PG_GETARG_TEXT_PP(0));
	picking.most = PG_GETARG_INT32(1);
	ttl_ms = service_interval_ms(PG_GETARG_DATUM(2), "ttl");
	if (picking.most < 1 || picking.most > MOST_MESSAGES)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("max must be between 1 and %d", MOST_MESSAGES)));
	service_use_name(picking.queue, "queue");
	InitMaterializedSRF(fcinfo, 0);
	picking.entry = &entry;
	do
	{
		at_once_begin(&entry, SERVICE_MESSAGE);
		pick_messages(&picking);
		take_messages(&entry, &picking, ttl_ms);
		is_committed = at_once_commit(&entry);
		release(&picking);
		if (!is_committed)
			pg_atomic_write_u64(contended_at_ms, (uint64) (monotonic_us() / 1000));
	} while (!is_committed || are_all_dead(&picking));
	put_result((ReturnSetInfo *) fcinfo->resultinfo, &picking);
	return (Datum) 0;
}

/* ---- holding ---- */

Datum
quorum_extend(PG_FUNCTION_ARGS)
{
	AtOnce		entry = {0};
	Picking		picking = {.entry = &entry};
	char	   *queue;
	char	   *id;
	int64		token;
	int64		ttl_ms;

	for (int i = 0; i < 4; i++)
		if (PG_ARGISNULL(i))
			service_report_null("queue, id, token and ttl");
	queue = text_to_cstring(PG_GETARG_TEXT_PP(0));
	id = text_to_cstring(PG_GETARG_TEXT_PP(1));
	token = PG_GETARG_INT64(2);
	ttl_ms = service_interval_or_zero_ms(PG_GETARG_DATUM(3), "ttl");
	service_use_name(queue, "queue");
	do
	{
		HeapTuple	row;
		Message    *message;

		at_once_begin(&entry, SERVICE_MESSAGE);
		row = at_once_find(&entry, queue, id);
		message = row != NULL ? read_message(&picking, row) : NULL;
		if (message == NULL || IS_NULL(message, MESSAGE_TOKEN) || DatumGetInt64(VALUE(message, MESSAGE_TOKEN)) != token ||
			strcmp(TextDatumGetCString(VALUE(message, MESSAGE_STATE)), "taken") != 0)
			ereport(ERROR,
					(errcode(ERRCODE_STALE_TOKEN),
					 errmsg("message \"%s\" of queue \"%s\" is no longer held with token %lld", id, queue, (long long) token),
					 errhint("Stop the work that depends on the message. The message is done or was "
							 "delivered to another consumer.")));
		if (at_once_is_own_change(row))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("message \"%s\" of queue \"%s\" is being marked done by this transaction", id, queue)));
		if (ttl_ms == 0)
			set_value(message, MESSAGE_STATE, CStringGetTextDatum("ready"));
		set_value(message, MESSAGE_RENEWED, Int64GetDatum(at_once_place(&entry)));
		set_value(message, MESSAGE_TTL_MS, Int64GetDatum(ttl_ms));
		at_once_update(&entry, message->values, message->nulls, CERTIFIER_UPDATE);
	} while (!at_once_commit(&entry));
	PG_RETURN_VOID();
}
