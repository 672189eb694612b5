/*
 * notifications.c
 *	  Notes NOTIFY and pg_notify(), for the write set, and looks for room in the queue before a transaction with notifications is proposed.  See the header.
 *
 * The server tells nobody what pg_notify() is called with.  So before a query is planned its calls become calls of quorum.notify(), which notes it and calls the other one.  A function in
 * SQL would be put into the query that calls it after that; one that may notify is kept from it.
 *
 * Must never refuse a transaction that does not notify: a session that listens and never ends its transaction lets the queue fill up, and others have nothing to
 * do with that.  Not seen is code in C that notifies by itself, as the extension tcn does: that is for this node alone, and if the queue is full then, its transaction ends with 08007.
 *
 * Locks: the queue's, shortly, and for transactions that notify only.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "nodes/parsenodes.h"
#include "optimizer/planner.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/util/hook_call.h"
#include "log/entries/notification.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/foreign_tables.h"
#include "transaction/capture/notifications.h"
#include "transaction/capture/written_tables.h"
#include "transaction/sessions/writer.h"

PG_FUNCTION_INFO_V1(quorum_notify);

#define INITIAL_COUNT 16

typedef struct Notification
{
	int			nest_level;		/* of the (sub)transaction that it goes with */
	uint64		hash;
	char	   *channel;
	char	   *payload;
} Notification;


static bool notifies = false;

/* Of the current transaction, in their order; each once, as the server sends it.  In TopTransactionContext. */
static Notification *notifications = NULL;
static int	notification_count = 0;
static int	notification_capacity = 0;
static HTAB *noted_hashes = NULL;

/* ---- the transaction ---- */

static uint64
hash_of(const char *channel, const char *payload)
{
	uint64		hash = hash_bytes_extended((const unsigned char *) channel, (int) strlen(channel), 0);

	return hash_bytes_extended((const unsigned char *) payload, (int) strlen(payload), hash);
}

static void
make_room(void)
{
	HASHCTL		control;

	if (notifications == NULL)
	{
		control.keysize = control.entrysize = sizeof(uint64);
		control.hcxt = TopTransactionContext;
		noted_hashes = hash_create("pg_quorum notifications", 64, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
		notification_capacity = INITIAL_COUNT;
		notifications = MemoryContextAlloc(TopTransactionContext, INITIAL_COUNT * sizeof(Notification));
	}
	if (notification_count < notification_capacity)
		return;
	notifications = repalloc_huge(notifications, 2 * (Size) notification_capacity * sizeof(Notification));
	notification_capacity *= 2;
}

/* The server does not look at a text that it has from the catalogs, the name of a role that was made in another database, say.  Other nodes do. */
static bool
is_readable(const char *text)
{
	return pg_verifymbstr(text, (int) strlen(text), true);
}

static void
note(const char *channel, const char *payload)
{
	uint64		hash = hash_of(channel, payload);
	Notification *notification;
	bool		is_noted;

	notifies = true;
	if (log_format_in_force() < LOG_FORMAT_NOTIFICATIONS || !in_quorum_database())
		return;
	writer_check_channel("NOTIFY");
	if (!is_readable(channel) || !is_readable(payload))
	{
		ereport(WARNING,
				(errcode(ERRCODE_CHARACTER_NOT_IN_REPERTOIRE),
				 errmsg("a notification reaches the listeners of this node only"),
				 errdetail("The payload is not valid in the database encoding.")));
		return;
	}
	make_room();
	(void) hash_search(noted_hashes, &hash, HASH_ENTER, &is_noted);
	if (is_noted)
		return;
	notification = &notifications[notification_count];
	notification->nest_level = GetCurrentTransactionNestLevel();
	notification->hash = hash;
	notification->channel = MemoryContextStrdup(TopTransactionContext, channel);
	notification->payload = MemoryContextStrdup(TopTransactionContext, payload);
	notification_count++;
}

void
notifications_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	int			nest_level = GetCurrentTransactionNestLevel();

	for (int i = notification_count - 1; i >= 0 && notifications[i].nest_level >= nest_level; i--)
	{
		if (event == SUBXACT_EVENT_COMMIT_SUB)
			notifications[i].nest_level = nest_level - 1;
		if (event != SUBXACT_EVENT_ABORT_SUB)
			continue;
		(void) hash_search(noted_hashes, &notifications[i].hash, HASH_REMOVE, NULL);
		notification_count--;
	}
}

/*
 * Where one node writes its listeners are all there are: then the log needs them only with rows, in case that somebody else performs the transaction.  Without a quorum
 * there may be nothing to do with replicated tables at all, so the transaction goes on.
 */
static bool
are_for_others(void)
{
	if (!capture_is_empty())
		return true;
	if (writer_is_one() || *(volatile int *) &QuorumShmem->status.member_count < 2)
		return false;
	if (gate_is_open())
		return true;
	ereport(WARNING,
			(errmsg("notifications reach the listeners of this node only"),
			 foreign_tables_are_written() ? errdetail("The transaction has written a foreign table, whose server does not wait for the quorum.") :
			 errdetail("This node does not currently accept writes to replicated tables.")));
	return false;
}

pg_attribute_hot void
notifications_capture(void)
{
	StringInfoData operation;

	if (notification_count == 0 || !are_for_others())
		return;
	initStringInfo(&operation);
	for (int i = 0; i < notification_count; i++)
	{
		resetStringInfo(&operation);
		notification_put(&operation, notifications[i].channel, notifications[i].payload);
		capture_add_rows(operation.data, operation.len);
	}
	pfree(operation.data);
}

void
notifications_check_room(void)
{
	if (notifies && notification_queue_is_full())
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("too many notifications in the NOTIFY queue to commit a replicated transaction that notifies"),
				 errdetail("A listening session with an open transaction prevents cleanup of the queue."),
				 errhint("End the transaction of the listening process that is named in the server log.")));
}

pg_attribute_hot void
notifications_forget(void)
{
	notifies = false;
	notifications = NULL;		/* its memory goes with the transaction */
	notification_count = 0;
	noted_hashes = NULL;
}

/* ---- statements and functions ---- */

void
notify_utility(UtilityCall *call)
{
	const NotifyStmt *notify = (const NotifyStmt *) call->statement->utilityStmt;

	if (IsA(notify, NotifyStmt))
		note(notify->conditionname, notify->payload != NULL ? notify->payload : "");
	utility_goes_on(call);
}

/* In place of pg_notify(), which says whether its arguments are right. */
Datum
quorum_notify(PG_FUNCTION_ARGS)
{
	Datum		result = pg_notify(fcinfo);

	note(text_to_cstring(PG_GETARG_TEXT_PP(0)), PG_ARGISNULL(1) ? "" : text_to_cstring(PG_GETARG_TEXT_PP(1)));
	return result;
}

/* Called each time that an expression with the function is made ready.  Those that were not replaced. */
pg_attribute_hot void
notifications_note_function(Oid function)
{
	if (function == F_PG_NOTIFY)
		notifies = true;
}

/* InvalidOid: the extension is not there, or at 1.0. */
static Oid
find_own_function(void)
{
	Oid			types[2] = {TEXTOID, TEXTOID};
	Oid			schema = get_namespace_oid("quorum", true);

	return !OidIsValid(schema) ? InvalidOid :
		GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid, CStringGetDatum("notify"), PointerGetDatum(buildoidvector(types, 2)), ObjectIdGetDatum(schema));
}

Oid
notifications_replacement(Oid function)
{
	return function == F_PG_NOTIFY ? find_own_function() : InvalidOid;
}

/* A body that was parsed when the function was made has the number of what it calls. */
static bool
body_may_call(HeapTuple function, const char *name, Oid called)
{
	bool		is_null;
	Datum		source = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_prosrc, &is_null);
	Datum		body;

	if (!is_null && strcasestr(TextDatumGetCString(source), name) != NULL)
		return true;
	body = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_prosqlbody, &is_null);
	return !is_null && strstr(TextDatumGetCString(body), psprintf(":funcid %u ", called)) != NULL;
}

bool
sql_function_may_call(Oid function, const char *name, Oid called)
{
	HeapTuple	tuple;
	bool		is_needed;

	if (function < FirstNormalObjectId || !IsTransactionState())
		return false;
	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	if (!HeapTupleIsValid(tuple))
		return false;
	is_needed = ((Form_pg_proc) GETSTRUCT(tuple))->prolang == SQLlanguageId && body_may_call(tuple, name, called);
	ReleaseSysCache(tuple);
	return is_needed;
}

/* What a hook is to see is not put into the query that calls it. */
bool
notifications_claims(Oid function)
{
	return sql_function_may_call(function, "notify", F_PG_NOTIFY);
}
