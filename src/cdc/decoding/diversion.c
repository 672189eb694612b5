/*
 * diversion.c
 *	  Sends the consumer of a cluster slot to its next host if this node cannot serve it.
 *
 * After an error a consumer reconnects to the first host of its list that lets it log in, and would
 * get the same error for ever.  Drivers try the next host if the login fails with 57P03.  So that is
 * the answer while this node cannot serve any slot, and for a while after it has failed a consumer.
 * At login the slot is not known yet, so a consumer is recognized by its role and application_name.
 *
 * Process: walsenders.  Locks: a private spinlock.
 */
#include "postgres.h"
#undef ENABLE_GSS				/* as in hooks.c */

#include "access/xlog.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/fixed_settings.h"
#include "base/util/wait.h"
#include "cdc/decoding/diversion.h"
#include "cdc/slots/slot_requests.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_round.h"

/* Long enough for a consumer to try all its other hosts, with a pause after each. */
#define DIVERSION_MS (60 * 1000)
#define MAX_DIVERSIONS 32

/* An ordinary election is no reason to end a stream. */
#define MIN_QUORUM_TIMEOUT_MS 2000
#define MIN_SILENCE_MS 10000

#define CATCH_UP_TIMEOUT_MS 20000
#define CATCH_UP_POLL_MS 50

/*
 * Cluster slots depend on details of the walsender.  Add a major version only after the tests in
 * test/tap/decoding have passed on a server of that version that was built with assertions.
 * Such a server always allows cluster slots, so that the tests can run.
 */
#ifdef USE_ASSERT_CHECKING
#define IS_TESTED_VERSION(major) true
#else
#define IS_TESTED_VERSION(major) ((major) <= 18)
#endif

typedef struct Diversion
{
	NameData	role;
	NameData	application;
	NameData	slot;
	XLogRecPtr	confirmed_position; /* of the slot, when the stream failed */
	Deadline	end;
} Diversion;

typedef struct Diversions
{
	slock_t		mutex;
	Diversion	entries[MAX_DIVERSIONS];
} Diversions;

static Diversions *diversions = NULL;

static void
initialize_shared(void)
{
	SpinLockInit(&diversions->mutex);
}

const SharedArea diversion_area = {
	.name = "pg_quorum diversions",
	.pointer = &diversions,
	.size = sizeof(Diversions),
	.initialize = initialize_shared
};

/* ---- this node ---- */

bool
cluster_slots_are_supported(void)
{
	return IS_TESTED_VERSION(PG_MAJORVERSION_NUM);
}

/* A worker that hangs, as on a dead disk, cannot notice that it has lost the quorum. */
static bool
consensus_is_silent(int max_wait_ms)
{
	/* Read without the lock, which that worker may hold. */
	TimestampTz seen_at = *(volatile TimestampTz *) &QuorumShmem->consensus_seen_at;

	return seen_at != 0 &&
		TimestampDifferenceExceeds(seen_at, GetCurrentTimestamp(), Max(max_wait_ms, MIN_SILENCE_MS));
}

/* A sentence, or NULL if this node can serve cluster slots. */
static const char *
node_problem(void)
{
	int			max_wait_ms = Max(2 * quorum_election_timeout_ms, MIN_QUORUM_TIMEOUT_MS);

	if (shmem_is_witness())
		return "This node is a witness, and has no tables.";
	if (read_round_ms_without_quorum() > (uint64) max_wait_ms)
		return "This node has no quorum.";
	if (consensus_is_silent(max_wait_ms))
		return "The consensus worker of this node does not respond.";
	if (pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0)
		return "Apply has stopped on this node.";
	if (pg_atomic_read_u64(&QuorumShmem->snapshot_needed) != 0 || turn_is_suspended())
		return "This node has to copy its tables from another node.";
	return NULL;
}

static void
report_problem(int level, const char *problem)
{
	ereport(level,
			(errcode(ERRCODE_CANNOT_CONNECT_NOW),
			 errmsg("this node cannot serve cluster slots now"),
			 errdetail_internal("%s", problem),
			 errhint("List all nodes in the consumer's connection string.")));
}

void
diversion_check_node(void)
{
	const char *problem;

	if (!cluster_slots_are_supported())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cluster slots are not supported on PostgreSQL %s", PG_MAJORVERSION),
				 errdetail("They have not been tested with this major version."),
				 errhint("Set quorum.local_slot to create a slot for this node only.")));
	problem = quorum_cluster_slots ? node_problem() : "quorum.cluster_slots is off on this node.";
	if (problem != NULL)
		report_problem(ERROR, problem);
}

void
diversion_await_cluster(void)
{
	Deadline	deadline = deadline_in_ms(CATCH_UP_TIMEOUT_MS);
	ReaderState state = READER_FAILED;
	uint64		read_index;

	/* Such a node accepts logins for the sake of its local slots, so this consumer needs a diversion. */
	if (!cluster_slots_are_supported() || !quorum_cluster_slots)
		diversion_remember();
	do
	{
		diversion_check_node();
		if (state == READER_FAILED)
			read_round_ask();
		state = read_round_poll(&read_index);
		if (state == READER_DONE)
			return;
	} while (wait_until(deadline, CATCH_UP_POLL_MS, WAIT_READ));
	diversion_remember();
	report_problem(ERROR, "This node lags behind the cluster.");
}

/* ---- single consumers ---- */

static Diversion
describe_consumer(void)
{
	Diversion	consumer = {0};

	namestrcpy(&consumer.role, MyProcPort->user_name);
	if (MyProcPort->application_name != NULL)
		namestrcpy(&consumer.application, MyProcPort->application_name);
	return consumer;
}

static bool
is_same_consumer(const Diversion *one, const Diversion *other)
{
	return strcmp(NameStr(one->role), NameStr(other->role)) == 0 &&
		strcmp(NameStr(one->application), NameStr(other->application)) == 0;
}

void
diversion_remember(void)
{
	Diversion	diversion = describe_consumer();
	Diversion  *place = &diversions->entries[0];

	diversion.slot = MyReplicationSlot->data.name;
	diversion.confirmed_position = MyReplicationSlot->data.confirmed_flush;
	diversion.end = deadline_in_ms(DIVERSION_MS);

	/* It replaces the consumer's own entry, or else the one that ends first. */
	SpinLockAcquire(&diversions->mutex);
	for (int i = 1; i < MAX_DIVERSIONS && !is_same_consumer(place, &diversion); i++)
	{
		Diversion  *entry = &diversions->entries[i];

		if (entry->end < place->end || is_same_consumer(entry, &diversion))
			place = entry;
	}
	*place = diversion;
	SpinLockRelease(&diversions->mutex);
}

/* If the slot has advanced on another node or was dropped, the next attempt may succeed. */
static bool
slot_is_unchanged(const Diversion *diversion)
{
	ReplicationSlot *slot = SearchNamedReplicationSlot(NameStr(diversion->slot), true);
	XLogRecPtr	confirmed_position;

	if (slot == NULL)
		return false;
	SpinLockAcquire(&slot->mutex);
	confirmed_position = slot->data.confirmed_flush;
	SpinLockRelease(&slot->mutex);
	return confirmed_position == diversion->confirmed_position;
}

void
diversion_check_login(void)
{
	Diversion	diversion = describe_consumer();
	const char *problem;

	/* The links between the nodes are replication connections too. */
	if (strncmp(NameStr(diversion.application), INTERNAL_APPLICATION_PREFIX,
				strlen(INTERNAL_APPLICATION_PREFIX)) == 0 || RecoveryInProgress())
		return;
	problem = quorum_cluster_slots ? node_problem() : NULL;
	if (problem != NULL)
		report_problem(FATAL, problem);

	SpinLockAcquire(&diversions->mutex);
	for (int i = 0; i < MAX_DIVERSIONS; i++)
		if (is_same_consumer(&diversions->entries[i], &diversion))
			diversion = diversions->entries[i];
	SpinLockRelease(&diversions->mutex);
	if (!deadline_has_passed(diversion.end) && slot_is_unchanged(&diversion))
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("this node has just failed to serve cluster slot \"%s\"",
						NameStr(diversion.slot)),
				 errdetail("It refuses this role and application_name for another %ld s, so that the "
						   "consumer tries its next host.", (ms_until(diversion.end) + 999) / 1000),
				 errhint("The earlier error says what to do.  The view quorum.slots shows which nodes "
						 "can serve the slot.")));
	if (quorum_cluster_slots)
		slots_await_copies();
}
