/*
 * large_objects.c
 *	  Captures changes of large objects; see the header.
 *
 * Large objects live in catalogs, which have no triggers.  Their changes are found in three ways:
 *
 *	 - The object access hook reports creation and unlinking.  These events enter the write set at
 *	   COMMIT, or before a statement that depends on them.  The hook itself may run in the middle of
 *	   an INSERT, where an operation would take a row's place (change_order.h).
 *	 - GRANT, COMMENT and the like are replayed as DDL, since the OID is the same on all nodes.
 *	 - Nothing reports a write.  But the server looks the pages up before it writes them, so the keys
 *	   of its index scans tell where to search.  COMMIT reads back the row versions that this
 *	   transaction made or ended there.  They must add up to the server's own counts, so a write that
 *	   the keys did not announce is refused, not lost.
 *
 * PostgreSQL takes no lock for a write, so one transaction can add pages to an object while another
 * unlinks it and perhaps creates it again.  A replica's unlink would then remove pages that the
 * origin's did not see.  Therefore these two kinds of transaction exclude each other during COMMIT,
 * and each sends what it finds by then: all pages of an object that it created, and none of an
 * object that no longer exists.  Between nodes, certification has one key for each object.
 *
 * Locks, to the end of the transaction: those of the stripes, in ascending order and before all
 * other locks that COMMIT takes.
 */
#include "postgres.h"

#include "access/amapi.h"
#include "access/htup_details.h"
#include "access/parallel.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_description.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_seclabel.h"
#include "catalog/pg_shdepend.h"
#include "commands/extension.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/log_format.h"
#include "base/node/workers.h"
#include "ipc/proposals/turn.h"
#include "log/rows/large_object_changes.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/checks/complete.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/capture/keys/row_keys.h"
#include "transaction/capture/rows/large_objects.h"
#include "transaction/sessions/writer.h"

/* Certification treats the objects as the rows of a table with this number. */
#define LARGE_OBJECTS_TABLE_ID UINT64CONST(0x6C6F626A65637473)

/* Sub-IDs of locks.  Objects share the stripes, because the lock table is small. */
#define STRIPES 64
#define FIRST_STRIPE_LOCK 1
#define LOCAL_COMMIT_LOCK (FIRST_STRIPE_LOCK + STRIPES)

#define INITIAL_EVENTS 16

typedef struct Event
{
	Oid			object;
	bool		is_create;		/* else an unlink */
	SubTransactionId noted_in;
	SubTransactionId sent_in;
} Event;

/* An object that may have changed.  A rollback to a savepoint does not remove it. */
typedef struct Touched
{
	Oid			object;
	int32		first_page;
	bool		is_replaced;	/* created or unlinked; set at COMMIT */
} Touched;

/* Row versions in pg_largeobject. */
typedef struct Versions
{
	int64		made;
	int64		ended;
} Versions;

/* Of the current transaction; the memory is in TopTransactionContext. */
typedef struct State
{
	bool		is_used;
	uint64		base;			/* the log was applied up to here at the first use */
	Event	   *events;
	int64		event_capacity;
	int64		event_count;
	int64		sent_count;		/* the first so many are in the write set */
	HTAB	   *touched;
	Relation	watched_index;
} State;

static State state;

/* The index's cache entry points here once it has been watched. */
static IndexAmRoutine watching_routine;
static amrescan_function plain_rescan;

/* ---- the end of a transaction ---- */

pg_attribute_hot void
large_objects_xact(XactEvent event)
{
	if (state.is_used &&
		(event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE))
		memset(&state, 0, sizeof(state));
}

/* A subtransaction with a higher ID began later, and hence within the one that is rolled back. */
void
large_objects_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	if (event != SUBXACT_EVENT_ABORT_SUB)
		return;
	while (state.sent_count > 0 && state.events[state.sent_count - 1].sent_in >= id)
		state.sent_count--;
	while (state.event_count > 0 && state.events[state.event_count - 1].noted_in >= id)
		state.event_count--;
}

/* ---- noting ---- */

/* Changes are noted even while capture is not complete, because it may be by the time of COMMIT. */
static bool
begin_use(void)
{
	if (state.is_used)
		return true;
	if (am_apply_worker || IsParallelWorker() || !in_quorum_database())
		return false;
	state.is_used = true;
	state.base = turn_applied_index();
	return true;
}

static Touched *
touch(Oid object, int32 page)
{
	Touched    *entry;
	bool		is_known;

	if (state.touched == NULL)
	{
		HASHCTL		control = {.keysize = sizeof(Oid), .entrysize = sizeof(Touched),
		.hcxt = TopTransactionContext};

		state.touched = hash_create("quorum large objects", 16, &control,
									HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	}
	entry = hash_search(state.touched, &object, HASH_ENTER, &is_known);
	entry->first_page = is_known ? Min(entry->first_page, page) : page;
	if (!is_known)
		entry->is_replaced = false;
	return entry;
}

/* inv_write() and inv_truncate() search for "loid = x AND pageno >= n", and so does inv_read(). */
static void
watching_rescan(IndexScanDesc scan, ScanKey keys, int key_count, ScanKey orders, int order_count)
{
	if (state.watched_index != NULL && keys != NULL && key_count == 2 &&
		keys[0].sk_func.fn_oid == F_OIDEQ && keys[1].sk_func.fn_oid == F_INT4GE)
	{
		if (database_capture_is_complete())
			writer_check();
		(void) touch(DatumGetObjectId(keys[0].sk_argument), Max(DatumGetInt32(keys[1].sk_argument), 0));
	}
	plain_rescan(scan, keys, key_count, orders, order_count);
}

/* The index stays open, as in inv_api.c, so that no invalidation replaces its cache entry. */
static void
start_watching(void)
{
	ResourceOwner owner = CurrentResourceOwner;

	CurrentResourceOwner = TopTransactionResourceOwner;
	state.watched_index = index_open(LargeObjectLOidPNIndexId, AccessShareLock);
	CurrentResourceOwner = owner;
	if (state.watched_index->rd_indam == &watching_routine)
		return;
	watching_routine = *state.watched_index->rd_indam;
	plain_rescan = watching_routine.amrescan;
	watching_routine.amrescan = watching_rescan;
	state.watched_index->rd_indam = &watching_routine;
}

static void
stop_watching(void)
{
	ResourceOwner owner = CurrentResourceOwner;

	if (state.watched_index == NULL)
		return;
	CurrentResourceOwner = TopTransactionResourceOwner;
	index_close(state.watched_index, NoLock);
	CurrentResourceOwner = owner;
	state.watched_index = NULL;
}

pg_attribute_hot bool
large_objects_function_looks_up(Oid function)
{
	switch (function)
	{
		case F_LO_CREAT:
		case F_LO_CREATE:
		case F_LO_EXPORT:
		case F_LO_FROM_BYTEA:
		case F_LO_GET_OID:
		case F_LO_GET_OID_INT8_INT4:
		case F_LO_IMPORT_TEXT:
		case F_LO_IMPORT_TEXT_OID:
		case F_LO_OPEN:
		case F_LO_PUT:
		case F_LO_UNLINK:
			return true;
		default:
			return false;
	}
}

/*
 * Apply runs the functions of users read-only, since nothing would capture their changes.  But the
 * lo_ functions check that only from PostgreSQL 16 on.  Apply's own changes are not read-only, nor
 * is an extension's script, which has made the same calls on the origin.
 */
static void
check_not_read_only_apply(void)
{
	if (am_apply_worker && XactReadOnly)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("cannot change large objects in a read-only transaction"),
				 errdetail("The function runs on a replica, and only this node would have the change."),
				 errhint("Do not change large objects in functions of indexes, domains or statistics.")));
}

/* lo_import() and lo_from_bytea() need no watching: a new object is sent whole. */
pg_attribute_hot void
large_objects_note_function(Oid function)
{
	bool		writes = function == F_LOWRITE || function == F_LO_PUT ||
		function == F_LO_TRUNCATE || function == F_LO_TRUNCATE64;

	if (writes)
		check_not_read_only_apply();
	if ((writes || large_objects_function_looks_up(function)) && begin_use() &&
		writes && state.watched_index == NULL)
		start_watching();
}

void
large_objects_note_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if (class_id != LargeObjectRelationId || (access != OAT_POST_CREATE && access != OAT_DROP))
		return;
	check_not_read_only_apply();
	if (!begin_use())
		return;
	if (database_capture_is_complete())
	{
		if (creating_extension)
			report_left_behind("a large object that an extension's script creates or unlinks",
							   "Each node runs the script, and would get an object of its own.",
							   "Create or unlink the large object outside of the script.");
		writer_check();
		if (access == OAT_POST_CREATE && object_is_local(AuthIdRelationId, GetUserId()))
			report_left_behind("a large object whose owner is a local role",
							   "The other nodes do not have the role.",
							   "Create the large object as a replicated role.");
	}
	if (state.event_count == state.event_capacity)
	{
		int64		capacity = Max(INITIAL_EVENTS, 2 * state.event_capacity);
		Size		size = (Size) capacity * sizeof(Event);

		state.events = state.events == NULL ? MemoryContextAlloc(TopTransactionContext, size) :
			repalloc_huge(state.events, size);
		state.event_capacity = capacity;
	}
	state.events[state.event_count++] = (Event) {object_id, access == OAT_POST_CREATE,
	GetCurrentSubTransactionId()};
}

/* ---- certification ---- */

static void
add_key(uint64 hash, CertifierMode mode, Oid index)
{
	certified_keys_add_lock(hash, mode, LARGE_OBJECTS_TABLE_ID, LargeObjectRelationId, index, NULL);

	/* No lock has kept other nodes' changes out since the transaction first read the object. */
	certified_keys_lower_base(state.base);
}

static void
certify_all(CertifierMode mode)
{
	add_key(row_keys_table_hash(LARGE_OBJECTS_TABLE_ID), mode, InvalidOid);
}

/*
 * With a single primary, transactions may write to one object at once, as on one server.  Their
 * key matters only if the write mode changes while they commit.
 */
static void
certify_object(Oid object)
{
	add_key(hash_bytes_uint32_extended(object, LARGE_OBJECTS_TABLE_ID),
			writer_is_single_primary() ? CERTIFIER_SHARE : CERTIFIER_UPDATE, LargeObjectLOidPNIndexId);
}

/* ---- events ---- */

static void
add_to_write_set(void *argument, const char *bytes, int length)
{
	capture_add_rows(bytes, length);
}

/*
 * No DDL has changed an object since its unsent creation, so it can be described as it is now.  If
 * it is gone, a later event says so.
 */
static void
send_events(LargeObjectEncoder *encoder)
{
	for (; state.sent_count < state.event_count; state.sent_count++)
	{
		Event	   *event = &state.events[state.sent_count];

		CHECK_FOR_INTERRUPTS();
		if (event->is_create)
			(void) large_object_encode_create(encoder, event->object);
		else
			large_object_encode_unlink(encoder, event->object);
		event->sent_in = GetCurrentSubTransactionId();
	}
}

/* ---- DDL ---- */

List *
large_objects_named_in(Node *statement)
{
	List	   *names = NIL;
	List	   *objects = NIL;
	ListCell   *cell;

	if (IsA(statement, GrantStmt) && ((GrantStmt *) statement)->objtype == OBJECT_LARGEOBJECT)
		names = ((GrantStmt *) statement)->objects;
	else if (IsA(statement, CommentStmt) && ((CommentStmt *) statement)->objtype == OBJECT_LARGEOBJECT)
		names = list_make1(((CommentStmt *) statement)->object);
	else if (IsA(statement, SecLabelStmt) && ((SecLabelStmt *) statement)->objtype == OBJECT_LARGEOBJECT)
		names = list_make1(((SecLabelStmt *) statement)->object);
	else if (IsA(statement, AlterOwnerStmt) &&
			 ((AlterOwnerStmt *) statement)->objectType == OBJECT_LARGEOBJECT)
		names = list_make1(((AlterOwnerStmt *) statement)->object);
	foreach(cell, names)
		objects = lappend_oid(objects, oidparse(lfirst(cell)));
	return objects;
}

static bool
renames_role(Node *statement)
{
	return IsA(statement, RenameStmt) && ((RenameStmt *) statement)->renameType == OBJECT_ROLE;
}

/* Does the outcome depend on which objects a role owns, or on the owner's name in a creation? */
static bool
concerns_owners(Node *statement)
{
	return IsA(statement, DropOwnedStmt) || IsA(statement, ReassignOwnedStmt) ||
		IsA(statement, DropRoleStmt) || renames_role(statement);
}

void
large_objects_utility(UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;
	List	   *objects = large_objects_named_in(statement);
	LargeObjectEncoder encoder;
	ListCell   *cell;

	if ((objects == NIL && !concerns_owners(statement)) || !begin_use() || !database_capture_is_complete())
	{
		utility_goes_on(call);
		return;
	}
	large_object_encoder_begin(&encoder, NULL, add_to_write_set, NULL);
	send_events(&encoder);
	large_object_encoder_end(&encoder);
	if (objects != NIL)
		certify_all(CERTIFIER_TABLE_ROW_EXCLUSIVE);
	else if (writer_is_multi_primary())
		certify_all(CERTIFIER_TABLE_EXCLUSIVE);
	foreach(cell, objects)
		certify_object(lfirst_oid(cell));
	utility_goes_on(call);

	/*
	 * Creating an object locks its owner.  Wait for such transactions, as the other statements
	 * do, because their write sets may have the old name.
	 */
	if (renames_role(statement))
	{
		CommandCounterIncrement();
		LockSharedObject(AuthIdRelationId, get_role_oid(((RenameStmt *) statement)->newname, false), 0,
						 AccessExclusiveLock);
	}
}

/* ---- COMMIT ---- */

static void
lock_commits(int sub_id, LOCKMODE mode)
{
	LockDatabaseObject(RelationRelationId, LargeObjectMetadataRelationId, sub_id, mode);
}

void
large_objects_block_local_commits(void)
{
	lock_commits(LOCAL_COMMIT_LOCK, ExclusiveLock);
}

/* A change that stays local must be visible before capture becomes complete, on any node. */
static bool
commit_is_replicated(void)
{
	if (database_capture_is_complete())
		return true;
	if (!node_has_started())
		return false;
	(void) replicated_schemas_lock(RowExclusiveLock);
	lock_commits(LOCAL_COMMIT_LOCK, RowExclusiveLock);
	return database_capture_is_complete();
}

/* SHARE and ROW EXCLUSIVE conflict with each other, but neither with itself. */
static void
lock_stripes(void)
{
	bool		is_replaced[STRIPES] = {false};
	bool		is_written[STRIPES] = {false};
	HASH_SEQ_STATUS status;
	Touched    *entry;

	hash_seq_init(&status, state.touched);
	while ((entry = hash_seq_search(&status)) != NULL)
		(entry->is_replaced ? is_replaced : is_written)[entry->object % STRIPES] = true;
	for (int i = 0; i < STRIPES; i++)
		if (is_replaced[i] || is_written[i])
			lock_commits(FIRST_STRIPE_LOCK + i, !is_written[i] ? ShareLock :
						 !is_replaced[i] ? RowExclusiveLock : ShareRowExclusiveLock);
}

static bool
is_ended_here(HeapTupleHeader version)
{
	return (version->t_infomask & HEAP_XMAX_INVALID) == 0 &&
		!HEAP_XMAX_IS_LOCKED_ONLY(version->t_infomask) &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetUpdateXid(version));
}

/*
 * Subtracts this transaction's versions of the object's pages from *missing, and returns whether
 * there are any.  Unless the encoder is NULL, it gets the net change of each page.
 */
static bool
find_versions(const Touched *entry, Versions *missing, LargeObjectEncoder *encoder)
{
	LargeObjectScan pages;
	HeapTuple	version;
	int32		number = -1;
	bool		had_page = false;	/* before this transaction, which ended it */
	bool		has_page = false;	/* made by this transaction, and still there */
	bool		found = false;

	large_object_scan_begin(&pages, entry->object, entry->first_page, SnapshotAny);
	for (;;)
	{
		bool		is_made;
		bool		is_ended;

		/* A page's versions come in no particular order, so a deletion shows only after the last. */
		version = missing->made > 0 || missing->ended > 0 ? large_object_scan_next(&pages) : NULL;
		if (version == NULL || ((Form_pg_largeobject) GETSTRUCT(version))->pageno != number)
		{
			if (encoder != NULL && had_page && !has_page)
				large_object_encode_deleted_page(encoder, entry->object, number);
			if (version == NULL)
				break;
			number = ((Form_pg_largeobject) GETSTRUCT(version))->pageno;
			had_page = has_page = false;
		}
		is_made = TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(version->t_data));
		is_ended = is_ended_here(version->t_data);
		missing->made -= is_made;
		missing->ended -= is_ended;
		found |= is_made || is_ended;
		had_page |= is_ended && !is_made;
		has_page |= is_made && !is_ended;
		if (encoder != NULL && is_made && !is_ended)
			large_object_encode_page(encoder, version);
	}
	large_object_scan_end(&pages);
	if (encoder != NULL)
		large_object_encode_flush(encoder);
	return found;
}

/* Certification would reject such a write, but does not see a transaction that has nothing to send. */
static void
report_unlinked(Oid object)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not commit: another transaction came first"),
			 errdetail("Large object %u was unlinked while this transaction wrote to it.", object),
			 errhint("Retry the transaction.")));
}

static void
send_pages(LargeObjectEncoder *encoder, Versions *missing)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum large objects",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	HASH_SEQ_STATUS status;
	Touched    *entry;

	hash_seq_init(&status, state.touched);
	while ((entry = hash_seq_search(&status)) != NULL)
	{
		bool		exists = LargeObjectExists(entry->object);
		bool		is_written = find_versions(entry, missing, exists && !entry->is_replaced ? encoder : NULL);

		if (is_written && !exists && !entry->is_replaced && writer_is_multi_primary())
			report_unlinked(entry->object);
		if (exists && entry->is_replaced)
			large_object_encode_contents(encoder, entry->object);
		if (is_written || entry->is_replaced)
			certify_object(entry->object);
		MemoryContextReset(context);
	}
	MemoryContextSwitchTo(old_context);
	MemoryContextDelete(context);
}

/* Marks the objects of the events.  Returns false if the server counted other events than these. */
static bool
touch_replaced(void)
{
	RowCounts	counted = written_rows_of(LargeObjectMetadataRelationId);

	for (int64 i = 0; i < state.event_count; i++)
	{
		touch(state.events[i].object, 0)->is_replaced = true;
		if (state.events[i].is_create)
			counted.inserted--;
		else
			counted.deleted--;
	}
	return counted.inserted == 0 && counted.deleted == 0;
}

/* What the server writes when it creates or unlinks an object, apart from the pages. */
static void
explain_events(void)
{
	static const Oid catalogs[] = {LargeObjectMetadataRelationId, SharedDependRelationId,
	DependRelationId, DescriptionRelationId, SecLabelRelationId};

	for (int i = 0; i < lengthof(catalogs); i++)
		catalog_rows_explain_all(catalogs[i]);
}

static void
capture_changes(void)
{
	RowCounts	counted = written_rows_of(LargeObjectRelationId);
	Versions	missing = {counted.inserted + counted.updated, counted.updated + counted.deleted};
	bool		has_all_events;
	LargeObjectEncoder encoder;

	if ((state.event_count == 0 && (state.touched == NULL || row_counts_total(counted) == 0)) ||
		!commit_is_replicated())
		return;
	writer_check();
	has_all_events = touch_replaced();
	lock_stripes();
	certify_all(CERTIFIER_TABLE_ROW_EXCLUSIVE);
	large_object_encoder_begin(&encoder, NULL, add_to_write_set, NULL);
	send_events(&encoder);
	send_pages(&encoder, &missing);
	large_object_encoder_end(&encoder);
	if (!has_all_events || missing.made != 0 || missing.ended != 0)
		report_left_behind("a change of large objects",
						   "The change was not made by the lo_ functions, or track_counts was off.",
						   "Change large objects only with the lo_ functions.");
	catalog_rows_explain_all(LargeObjectRelationId);
	if (state.event_count > 0)
		explain_events();
}

pg_attribute_hot void
large_objects_capture(void)
{
	if (!state.is_used)
		return;
	stop_watching();
	capture_changes();
}

uint64
large_objects_capture_all(void)
{
	LargeObjectEncoder encoder;
	uint64		count;

	(void) begin_use();
	certify_all(CERTIFIER_TABLE_EXCLUSIVE);
	large_object_encoder_begin(&encoder, NULL, add_to_write_set, NULL);
	large_object_encode_unlink(&encoder, InvalidOid);
	count = large_object_encode_all(&encoder);
	large_object_encoder_end(&encoder);

	/* That included the objects which this transaction has created so far. */
	for (; state.sent_count < state.event_count; state.sent_count++)
		state.events[state.sent_count].sent_in = GetCurrentSubTransactionId();
	return count;
}
