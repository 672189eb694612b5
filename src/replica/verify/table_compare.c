/*
 * table_compare.c
 *	  Row by row, how this node's copy of a table differs from another node's, at one log index.
 *
 * Runs in a client backend of the node whose copy is quarantined.  Both copies are summed up in buckets by primary key first, so
 * that only rows of the buckets that differ have to be sent.  There a row is known by the hash of all its bytes: keys and indexes
 * may be damaged as well as anything else.
 *
 * Must never hold more of a table in memory than PASS_ROWS rows' hashes: buckets are compared in passes.
 *
 * Invariants
 *	 1. Both snapshots are the log's prefix before the same index: here because the apply worker stands in that entry while it is
 *		taken, there as the check worker holds it (check_job.h).
 *	 2. What the other node sends is checked before it is used.
 *
 * Locks: ACCESS SHARE on the table.
 */
#include "postgres.h"

#include "access/relation.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/table_health.h"
#include "base/node/check_job.h"
#include "base/util/progress.h"
#include "base/util/wait.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/entries/writeset.h"
#include "log/rows/table_rows.h"
#include "replica/verify/table_compare.h"
#include "replica/verify/table_diff.h"
#include "replica/verify/type_stability.h"
#include "replica/verify/verify.h"
#include "transaction/capture/capture.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/peer_query.h"

#define BUCKETS 4096
#define SUM_BYTES 24
#define PASS_ROWS 500000
#define ROWS_PER_FETCH "200"
#define REACH_PATIENCE_MS 30000
#define SCAN_TIMEOUT_MS (60 * 60 * 1000)
#define PROGRESS_INTERVAL_MS 1000
#define LOOK_INTERVAL_MS 100

/* ---- beginning ---- */

/*
 * A node that had the majority's sum in the last check that had one, and that can be connected to; an error if there is none.
 */
static uint32
connect_to_donor(Comparison *comparison)
{
	NodeCheck	checks[QUORUM_MAX_MEMBERS];
	NodeStatus *status = palloc(sizeof(NodeStatus));
	TableSum	agreed;
	int			count = 0;
	char	   *other_order = NULL;
	bool		exists = table_check_last_agreed(comparison->table.table_id, checks, QUORUM_MAX_MEMBERS, &count, &agreed) != 0;

	shmem_get_status(status);
	for (int i = 0; exists && i < count; i++)
	{
		const MemberState *member = status_member(status, checks[i].node_id);
		char	   *why_not;

		if (member == NULL || member->node_id == QuorumShmem->identity.node_id ||
			checks[i].outcome != CHECK_DONE || !table_sum_equal(&checks[i].sum, &agreed))
			continue;
		comparison->donor = member_connect(member, &why_not);
		comparison->donor_name = pstrdup(member->node_name);
		if (comparison->donor == NULL)
			continue;

		/* Its rows come by column position. */
		other_order = column_order_difference(comparison->table.relid, comparison->donor, member->node_name, NULL);
		if (other_order == NULL)
			return member->node_id;
		peer_close(comparison->donor);
	}
	if (other_order != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot compare rows with a node that has the columns in another order"),
				 errdetail_internal("%s", other_order),
				 errhint("See \"Upgrading from 1.1\" in CHANGELOG.md.")));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("no node with a copy that is known to be right can be reached"),
			 errhint("See quorum.nodes and quorum.checks; quorum.verify() may find one.")));
}

static uint64
propose_comparison(uint64 table_id, uint32 donor_id, uint64 nonce)
{
	StringInfoData payload;

	initStringInfo(&payload);
	writeset_begin(&payload);
	writeset_put_table_compare(&payload, table_id, QuorumShmem->identity.node_id, donor_id, nonce);
	writeset_finish(&payload, turn_applied_index(), 0, 0, 0, 1);
	return gate_propose_check(payload.data, payload.len);
}

/* Until the apply worker stands at the entry, which it does only for a session that waits. */
static void
await_turn(uint64 index)
{
	Deadline	deadline = deadline_in_ms(REACH_PATIENCE_MS);

	while (compare_session_state() == COMPARE_WAITING)
	{
		bool		has_passed = turn_applied_index() >= index;

		if ((has_passed && compare_session_state() == COMPARE_WAITING) || deadline_has_passed(deadline) ||
			pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this node did not reach log index %llu in time to compare the table", (unsigned long long) index),
					 errhint("See applied_index and last_error in quorum.status, and try again.")));
		wait_a_moment(LOOK_INTERVAL_MS, WAIT_TABLE_CHECK);
	}
}

static void
report_odd_answer(const char *donor_name)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("node \"%s\" did not send the requested rows", donor_name)));
}

static char *
ask_donor(Comparison *comparison, const char *sql, int parameter_count, const char *const *parameters)
{
	PeerResult *answer = peer_query(comparison->donor, sql, parameter_count, parameters);

	if (answer->row_count != 1 || answer->column_count != 1 || answer->rows[0][0] == NULL)
		report_odd_answer(comparison->donor_name);
	return answer->rows[0][0];
}

static void
import_donor_snapshot(Comparison *comparison)
{
	const char *parameters[2];
	char	   *snapshot_name;

	parameters[0] = psprintf("%lld", (long long) comparison->table.table_id);
	parameters[1] = psprintf("%lld", (long long) comparison->index);
	snapshot_name = ask_donor(comparison, "SELECT quorum.compare_begin($1, $2)", 2, parameters);
	(void) peer_query(comparison->donor, "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY", 0, NULL);
	(void) peer_query(comparison->donor, psprintf("SET TRANSACTION SNAPSHOT %s", quote_literal_cstr(snapshot_name)), 0, NULL);
	parameters[1] = "1";
	(void) ask_donor(comparison, "SELECT quorum.bucket_rows($1, $2, '{}') UNION ALL SELECT ''::bytea", 2, parameters);	/* takes the table's lock */
	parameters[1] = psprintf("%lld", (long long) comparison->index);
	(void) peer_query(comparison->donor, "SELECT quorum.compare_taken($1, $2)", 2, parameters);
}

void
comparison_begin(Comparison *comparison, const ReplicatedTable *table, uint64 nonce)
{
	uint32		donor_id;

	memset(comparison, 0, sizeof(Comparison));
	comparison->table = *table;
	comparison->nonce = nonce;
	donor_id = connect_to_donor(comparison);
	peer_set_query_timeout(comparison->donor, SCAN_TIMEOUT_MS);
	(void) peer_query(comparison->donor, "SET quorum.read_consistency = 'local'", 0, NULL);
	comparison->index = propose_comparison(table->table_id, donor_id, nonce);
	await_turn(comparison->index);

	/* Apply holds a lock on the table and waits for us, so waiting behind a queued VACUUM FULL would deadlock. */
	if (!ConditionalLockRelationOid(table->relid, AccessShareLock))
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("could not compare table \"%s\"", get_rel_name(table->relid)),
				 errdetail("Another session is waiting for an exclusive lock on it."),
				 errhint("Try again when that session's command has ended.")));
	comparison->relation = relation_open(table->relid, NoLock);
	comparison->snapshot = RegisterSnapshot(GetLatestSnapshot());
	import_donor_snapshot(comparison);
}

void
comparison_end(Comparison *comparison)
{
	peer_close(comparison->donor);
	UnregisterSnapshot(comparison->snapshot);
	relation_close(comparison->relation, AccessShareLock);	/* the apply worker may need a stronger one, and holds its own */
}

/* ---- one pass: the rows of some buckets ---- */

typedef struct ComparisonRun
{
	Comparison *comparison;
	const DifferenceSink *sink;
	Deadline	next_report;
} ComparisonRun;

static void
report_progress(ComparisonRun *run, const DiffPass *pass)
{
	progress_note(pass->end - 1);
	if (pass->first > 0 && interval_is_due(&run->next_report, PROGRESS_INTERVAL_MS))
		ereport(NOTICE,
				(errmsg("compared %d of %d parts of table \"%s\" with node \"%s\"",
						(int) pass->first, BUCKETS,
						RelationGetRelationName(run->comparison->relation),
						run->comparison->donor_name)));
}

static void
report_extra_row(void *context, ItemPointer tid)
{
	const DifferenceSink *sink = ((ComparisonRun *) context)->sink;

	sink->extra(sink->context, tid);
}

static char *
array_of_wanted(const DiffPass *pass)
{
	StringInfoData text;

	initStringInfo(&text);
	for (int i = 0; i < BUCKETS; i++)
		if (diff_pass_has_bucket(pass, i))
			appendStringInfo(&text, "%s%d", text.len == 0 ? "{" : ",", i);
	appendStringInfoChar(&text, '}');
	return text.data;
}

static int
fetch_donor_rows(Comparison *comparison, RowsHere *here, const DifferenceSink *sink)
{
	PeerResult *answer = peer_query(comparison->donor, "FETCH " ROWS_PER_FETCH " FROM quorum_rows", 0, NULL);

	for (int i = 0; i < answer->row_count; i++)
	{
		bytea	   *row;

		if (answer->column_count != 1 || answer->rows[i][0] == NULL)
			report_odd_answer(comparison->donor_name);
		row = DatumGetByteaPP(DirectFunctionCall1(byteain, CStringGetDatum(answer->rows[i][0])));
		if (!rows_here_match(here, VARDATA_ANY(row), VARSIZE_ANY_EXHDR(row)))
			sink->missing(sink->context, VARDATA_ANY(row), VARSIZE_ANY_EXHDR(row));
	}
	return answer->row_count;
}

static void
match_donor_rows(void *context, const DiffPass *pass)
{
	ComparisonRun *run = context;
	Comparison *comparison = run->comparison;
	MemoryContext batch_context = AllocSetContextCreate(CurrentMemoryContext, "quorum rows of the donor", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old_context;
	bool		goes_on = true;
	char	   *cursor = psprintf("DECLARE quorum_rows NO SCROLL CURSOR FOR SELECT r FROM quorum.bucket_rows(%lld, %d, '%s') AS r",
								  (long long) comparison->table.table_id, BUCKETS, array_of_wanted(pass));

	report_progress(run, pass);
	(void) peer_query(comparison->donor, cursor, 0, NULL);
	while (goes_on)
	{
		old_context = MemoryContextSwitchTo(batch_context);
		CHECK_FOR_INTERRUPTS();
		goes_on = fetch_donor_rows(comparison, pass->rows, run->sink) > 0;
		MemoryContextSwitchTo(old_context);
		MemoryContextReset(batch_context);
	}
	(void) peer_query(comparison->donor, "CLOSE quorum_rows", 0, NULL);
	MemoryContextDelete(batch_context);
}

/* ---- which buckets ---- */

static TableSum *
donor_sums(Comparison *comparison)
{
	char	   *sql = psprintf("SELECT quorum.bucket_sums(%lld, %d)", (long long) comparison->table.table_id, BUCKETS);
	bytea	   *bytes = DatumGetByteaPP(DirectFunctionCall1(byteain, CStringGetDatum(ask_donor(comparison, sql, 0, NULL))));
	StringInfoData sums = {.data = VARDATA_ANY(bytes), .len = VARSIZE_ANY_EXHDR(bytes)};

	if (VARSIZE_ANY_EXHDR(bytes) != BUCKETS * SUM_BYTES)
		report_odd_answer(comparison->donor_name);
	return bucket_sums_get(&sums, BUCKETS);
}

/* NULL: the copy is damaged so much that it cannot be read. */
static TableSum *
try_own_sums(Comparison *comparison)
{
	char	   *damage = NULL;
	TableSum   *sums = try_bucket_sums(comparison->relation, comparison->snapshot, BUCKETS, &damage);

	if (sums == NULL)
		ereport(NOTICE,
				(errmsg("table \"%s\" cannot be read on this node", RelationGetRelationName(comparison->relation)),
				 errdetail_internal("%s", damage)));
	return sums;
}

void
comparison_run(Comparison *comparison, const DifferenceSink *sink)
{
	ComparisonRun run = {comparison, sink};
	TableSum   *own;
	TableDiff	diff;

	progress_begin(LONG_REPAIR, RelationGetRelid(comparison->relation), BUCKETS);
	if (sink->unreadable == NULL)
		own = bucket_sums(comparison->relation, comparison->snapshot, BUCKETS);
	else
		own = try_own_sums(comparison);
	if (own == NULL)
		sink->unreadable(sink->context);

	/* The donor's rows count too, because quorum.bucket_rows() materializes those of a pass. */
	table_diff_plan(&diff, own, donor_sums(comparison), BUCKETS, PASS_ROWS, true);
	run.next_report = deadline_in_ms(PROGRESS_INTERVAL_MS);
	(void) table_diff_run(&diff, comparison->relation, comparison->snapshot, match_donor_rows,
						  report_extra_row, &run);
	column_types_require_stable(comparison->relation, comparison->snapshot);
	progress_end();
}
