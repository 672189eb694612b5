/*
 * messages.c
 *	  Cluster-wide queues: quorum.receive() and extend(), which take effect immediately.  The
 *	  functions that are part of the caller's transaction are in the extension's script.
 *
 * A consumer takes the first message that is ready.  Consumers on one node avoid each other with a
 * conditional lock.  Consumers on different nodes would all pick the first message, and all but one
 * would lose the conflict.  So after a conflict, a node prefers its own share of the messages (by a
 * hash of their IDs) for a while, and takes from other shares only if its own is empty.
 *
 * Process: client backends.
 *
 * Locks: see autonomous.h; a heavyweight lock for each message that is being taken, never waited for.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/itup.h"
#include "access/relscan.h"
#include "access/table.h"
#include "common/hashfn.h"
#include "common/pg_prng.h"
#include "executor/tuptable.h"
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
#include "utils/tuplestore.h"

#include "api/services/autonomous.h"
#include "api/services/messages.h"
#include "api/services/names.h"
#include "base/node/shmem.h"
#include "base/util/monotonic_clock.h"
#include "ipc/services/lease_clock.h"
#include "transaction/capture/keys/lock_guard.h"

PG_FUNCTION_INFO_V1(quorum_receive);
PG_FUNCTION_INFO_V1(quorum_extend);

#define MAX_MESSAGES 100		/* each briefly takes a slot in the shared lock table */
#define MAX_ENTRY_BYTES (190 * 1024)	/* per log entry; the script limits a body to less */
#define ROW_BYTES 160			/* per message, excluding its body and its names (sent twice) */
#define MAX_OF_OTHERS 32
#define CONTENTION_MS 5000
#define TAKING_CLASS 0x5156		/* in a message's lock tag; see locks.c */
#define INDEX_NOT_BEFORE 4		/* included column of message_ready; the update to 1.5 skips a large table */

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
	const AutonomousEntry *entry;
	const char *queue;
	int			most;
	Size		bytes;
	List	   *messages;		/* to be taken */
	List	   *of_others;		/* from the other nodes' shares */
	int			share;
	int			shares;			/* 1 if this node takes any message */
} Picking;

static pg_atomic_uint64 *contended_at_ms = NULL;	/* When a consumer on this node last lost a conflict. */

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

/*
 * Estimates the size in the log entry.  The body is sent as text, which can be much longer or
 * shorter than its stored form.
 */
static Size
bytes_of(const Message *message)
{
	Size		names = VARSIZE_ANY_EXHDR(DatumGetPointer(VALUE(message, MESSAGE_QUEUE))) +
		VARSIZE_ANY_EXHDR(DatumGetPointer(VALUE(message, MESSAGE_ID)));
	Jsonb	   *body = IS_NULL(message, MESSAGE_BODY) ? NULL : DatumGetJsonbP(VALUE(message, MESSAGE_BODY));

	return ROW_BYTES + 2 * names + (body != NULL ? strlen(JsonbToCString(NULL, &body->root, VARSIZE(body))) : 0);
}

static bool
is_full(const Picking *picking)
{
	return list_length(picking->messages) >= picking->most || picking->bytes >= MAX_ENTRY_BYTES;
}

/* Picks the message, unless it does not fit in the entry or another local session is taking it. */
static void
pick(Picking *picking, Message *message)
{
	Size		bytes = bytes_of(message);

	if (picking->messages != NIL && picking->bytes + bytes > MAX_ENTRY_BYTES)
	{
		picking->bytes = MAX_ENTRY_BYTES;
		return;
	}
	if (LockAcquire(&message->lock, ExclusiveLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return;
	picking->bytes += bytes;
	picking->messages = lappend(picking->messages, message);
}

/* Reads the row in place, so that skipped messages are never copied. */
static bool
is_due(const Picking *picking, HeapTuple row)
{
	bool		is_null;
	Datum		not_before = column_of_row(row, MESSAGE_NOT_BEFORE,
										   RelationGetDescr(picking->entry->relation), &is_null);

	return is_null || DatumGetTimestampTz(not_before) <= GetCurrentTimestamp();
}

/* Has the consumer failed to finish the message within its ttl? */
static bool
is_overdue(const Picking *picking, HeapTuple row)
{
	TupleDesc	descriptor = RelationGetDescr(picking->entry->relation);
	bool		is_null;		/* never true for a taken message */
	uint64		renewed = (uint64) DatumGetInt64(column_of_row(row, MESSAGE_RENEWED, descriptor, &is_null));

	return lease_clock_age_ms(renewed) >= DatumGetInt64(column_of_row(row, MESSAGE_TTL_MS, descriptor, &is_null));
}

static bool
is_of_share(const Picking *picking, const Message *message)
{
	return picking->shares == 1 ||
		(int) (hash_of_text(VALUE(message, MESSAGE_ID), 1) % picking->shares) == picking->share;
}

/* The next row in index order.  Messages that the index shows to be delayed are not fetched. */
static HeapTuple
next_row(SysScanDesc scan)
{
	TimestampTz now = GetCurrentTimestamp();

	while (index_getnext_tid(scan->iscan, ForwardScanDirection) != NULL)
	{
		bool		is_null = true;
		Datum		not_before = !scan->iscan->xs_want_itup ? 0 :
			index_getattr(scan->iscan->xs_itup, INDEX_NOT_BEFORE, scan->iscan->xs_itupdesc, &is_null);

		if ((is_null || DatumGetTimestampTz(not_before) <= now) && index_fetch_heap(scan->iscan, scan->slot))
			return ExecFetchSlotHeapTuple(scan->slot, false, NULL);
	}
	return NULL;
}

static void
visit(Picking *picking, const char *index_name,
	  bool (*is_wanted) (const Picking *picking, HeapTuple row),
	  void (*visitor) (Picking *picking, Message *message))
{
	Relation	index = index_open(get_relname_relid(index_name, RelationGetNamespace(picking->entry->relation)),
								   AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&key, MESSAGE_QUEUE, BTEqualStrategyNumber, F_TEXTEQ, CStringGetTextDatum(picking->queue));
	scan = systable_beginscan_ordered(picking->entry->relation, index, picking->entry->snapshot, 1, &key);

	/* A B-tree returns its entries only if that is asked for before a rescan. */
	scan->iscan->xs_want_itup = IndexRelationGetNumberOfAttributes(index) == INDEX_NOT_BEFORE;
	index_rescan(scan->iscan, NULL, 1, NULL, 0);
	while (!is_full(picking) && list_length(picking->of_others) < MAX_OF_OTHERS && HeapTupleIsValid(row = next_row(scan)))
	{
		CHECK_FOR_INTERRUPTS();
		if (!autonomous_is_own_change(row) && is_wanted(picking, row))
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

/* Starts at a random message, because the other nodes' consumers take the first ones. */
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

/* Marks the messages as taken, or as dead if they have used up their attempts. */
static void
take_messages(AutonomousEntry *entry, const Picking *picking, int64 ttl_ms)
{
	int64		place = autonomous_place(entry);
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
		autonomous_update(entry, message->values, message->nulls, CERTIFIER_UPDATE);
	}
}

/* Unlocks the messages for the other sessions of this node. */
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
		Datum		values[4] = {VALUE(message, MESSAGE_ID), VALUE(message, MESSAGE_TOKEN),
								 VALUE(message, MESSAGE_ATTEMPT), VALUE(message, MESSAGE_BODY)};
		bool		nulls[4] = {false, false, false, IS_NULL(message, MESSAGE_BODY)};

		if (strcmp(TextDatumGetCString(VALUE(message, MESSAGE_STATE)), "taken") == 0)
			tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
}

/* If all picked messages were dead, the caller must look for others. */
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
	AutonomousEntry entry = {0};
	int64		ttl_ms;
	bool		is_committed;

	if (PG_ARGISNULL(0) || PG_ARGISNULL(1) || PG_ARGISNULL(2))
		service_report_null("queue, max and ttl");
	picking.queue = text_to_cstring(PG_GETARG_TEXT_PP(0));
	picking.most = PG_GETARG_INT32(1);
	ttl_ms = service_interval_ms(PG_GETARG_DATUM(2), "ttl");
	if (picking.most < 1 || picking.most > MAX_MESSAGES)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("max must be between 1 and %d", MAX_MESSAGES)));
	service_use_name(picking.queue, "queue");
	InitMaterializedSRF(fcinfo, 0);
	picking.entry = &entry;
	do
	{
		autonomous_begin(&entry, SERVICE_MESSAGE);
		pick_messages(&picking);
		take_messages(&entry, &picking, ttl_ms);
		is_committed = autonomous_commit(&entry);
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
	AutonomousEntry entry = {0};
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

		autonomous_begin(&entry, SERVICE_MESSAGE);
		row = autonomous_find(&entry, queue, id);
		message = row != NULL ? read_message(&picking, row) : NULL;
		if (message == NULL || IS_NULL(message, MESSAGE_TOKEN) ||
			DatumGetInt64(VALUE(message, MESSAGE_TOKEN)) != token ||
			strcmp(TextDatumGetCString(VALUE(message, MESSAGE_STATE)), "taken") != 0)
			ereport(ERROR,
					(errcode(ERRCODE_STALE_TOKEN),
					 errmsg("message \"%s\" of queue \"%s\" is no longer held with token %lld", id,
							queue, (long long) token),
					 errhint("Stop the work that depends on the message. The message is done or was "
							 "delivered to another consumer.")));
		if (autonomous_is_own_change(row))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("message \"%s\" of queue \"%s\" is being marked done by this transaction", id, queue)));
		if (ttl_ms == 0)
			set_value(message, MESSAGE_STATE, CStringGetTextDatum("ready"));
		set_value(message, MESSAGE_RENEWED, Int64GetDatum(autonomous_place(&entry)));
		set_value(message, MESSAGE_TTL_MS, Int64GetDatum(ttl_ms));
		autonomous_update(&entry, message->values, message->nulls, CERTIFIER_UPDATE);
	} while (!autonomous_commit(&entry));
	PG_RETURN_VOID();
}
