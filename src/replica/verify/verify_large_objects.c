/*
 * verify_large_objects.c
 *	  Compares the large objects of two nodes; see the header.
 *
 * The objects are compared by checksum, a batch at a time.  The nodes read them at different times,
 * so a commit in between looks like a difference.  As in verify_schema.c, a difference counts only
 * if it is found with the same checksums in several rounds, before each of which the two nodes
 * catch up with each other.  Nothing enters the log, and no node is quarantined.
 *
 * Locks: ACCESS SHARE on the catalogs while they are read.
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "base/catalog/replicated_schemas.h"
#include "base/util/compat.h"
#include "ipc/proposals/turn.h"
#include "log/rows/large_object_changes.h"
#include "replica/verify/verify.h"
#include "replica/verify/verify_large_objects.h"
#include "replica/verify/verify_schema.h"

#define BATCH_OBJECTS 1000
#define ROUNDS 3
#define MOST_EXAMPLES 5
#define CATCH_UP_TIMEOUT_MS 60000

PG_FUNCTION_INFO_V1(quorum_large_object_checksum);

/* In both sums, row_count is 1 if the object exists. */
typedef struct Candidate
{
	Oid			object;
	TableSum	here;
	TableSum	there;
} Candidate;

typedef struct MemberSum
{
	const char *node_name;
	Deadline	deadline;
	TableSum	sum;
	PeerConnection *peer;
} MemberSum;

/* ---- this node ---- */

/* Each operation names its object and pages, so their order does not matter. */
static void
add_to_sum(void *argument, const char *bytes, int length)
{
	table_sum_add(argument, row_hash(bytes, length));
}

/* Of all objects for InvalidOid. */
static TableSum
sum_of(Oid object)
{
	TableSum	sum = {0};
	LargeObjectEncoder encoder;
	uint64		count = 0;

	large_object_encoder_begin(&encoder, NULL, add_to_sum, &sum);
	if (!OidIsValid(object))
		count = large_object_encode_all(&encoder);
	else if (large_object_encode_create(&encoder, object))
	{
		large_object_encode_contents(&encoder, object);
		count = 1;
	}
	large_object_encoder_end(&encoder);
	sum.row_count = count;
	return sum;
}

Datum
quorum_large_object_checksum(PG_FUNCTION_ARGS)
{
	TableSum	sum = {0};

	if (OidIsValid(PG_GETARG_OID(0)))
		sum = sum_of(PG_GETARG_OID(0));
	if (sum.row_count == 0)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(psprintf("%016llx%016llx", (unsigned long long) sum.hash.high,
											  (unsigned long long) sum.hash.low)));
}

/* ---- the peer ---- */

pg_noreturn static void
report_invalid_answer(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_PROTOCOL_VIOLATION),
			 errmsg("invalid answer from another node while comparing large objects")));
}

/* For a query of one column; the values may be NULL. */
static PeerResult *
ask(PeerConnection *peer, const char *sql, const char *parameter, int least_rows, int most_rows)
{
	PeerResult *answer = peer_query_patiently(peer, sql, parameter != NULL, &parameter);

	if (answer->column_count != 1 || answer->row_count < least_rows || answer->row_count > most_rows)
		report_invalid_answer();
	return answer;
}

static TableSum
parse_sum(const char *text)
{
	TableSum	sum = {0};

	if (text == NULL)
		return sum;
	if (strlen(text) != 32 || strspn(text, "0123456789abcdef") != 32)
		report_invalid_answer();
	sum.row_count = 1;
	sum.hash.high = strtou64(pnstrdup(text, 16), NULL, 16);
	sum.hash.low = strtou64(text + 16, NULL, 16);
	return sum;
}

static void
catch_up(PeerConnection *peer)
{
	const char *position = ask(peer, "SELECT coalesce(max(applied_index), 0) FROM quorum.status",
							   NULL, 1, 1)->rows[0][0];

	if (position == NULL)
		report_invalid_answer();
	verify_await_index(strtou64(position, NULL, 10), deadline_in_ms(CATCH_UP_TIMEOUT_MS));
	(void) peer_query(peer, psprintf("SELECT quorum.wait_for(" UINT64_FORMAT ")", turn_applied_index()),
					  0, NULL);
}

/* The next objects above `after` that either node has; returns their number. */
static int
list_batch(PeerConnection *peer, Oid after, Candidate *batch)
{
	PeerResult *there = ask(peer, "SELECT oid FROM pg_catalog.pg_largeobject_metadata WHERE oid > $1"
							" ORDER BY oid LIMIT " CppAsString2(BATCH_OBJECTS),
							psprintf("%u", after), 0, BATCH_OBJECTS);
	int			count = 0;

	for (int row = 0; count < BATCH_OBJECTS; count++)
	{
		Oid			next = large_object_next(after, NULL);

		if (row < there->row_count)
		{
			Oid			theirs = there->rows[row][0] != NULL ? atooid(there->rows[row][0]) : InvalidOid;

			if (theirs <= after)
				report_invalid_answer();
			if (!OidIsValid(next) || theirs <= next)
			{
				next = theirs;
				row++;
			}
		}
		if (!OidIsValid(next))
			break;
		batch[count].object = after = next;
	}
	return count;
}

/* Keeps the candidates that differ, and in the same way as before; returns their number. */
static int
compare_round(PeerConnection *peer, Candidate *batch, int count, bool is_first)
{
	StringInfoData objects;
	PeerResult *sums;
	int			kept = 0;

	initStringInfo(&objects);
	for (int i = 0; i < count; i++)
		appendStringInfo(&objects, "%c%u", i == 0 ? '{' : ',', batch[i].object);
	appendStringInfoChar(&objects, '}');
	catch_up(peer);
	sums = ask(peer, "SELECT quorum.large_object_checksum(pg_catalog.unnest($1::pg_catalog.oid[]))",
			   objects.data, count, count);
	for (int i = 0; i < count; i++)
	{
		Candidate	now = {batch[i].object, sum_of(batch[i].object), parse_sum(sums->rows[i][0])};

		if (!table_sum_equal(&now.here, &now.there) &&
			(is_first || (table_sum_equal(&now.here, &batch[i].here) &&
						  table_sum_equal(&now.there, &batch[i].there))))
			batch[kept++] = now;
	}
	return kept;
}

static void
note_difference(LargeObjectComparison *comparison, const Candidate *found)
{
	LargeObjectSet *set = found->there.row_count == 0 ? &comparison->only_here :
		found->here.row_count == 0 ? &comparison->only_there : &comparison->different;

	if (set->count++ < MOST_EXAMPLES)
		set->examples = lappend_oid(set->examples, found->object);
	comparison->correction.row_count += found->there.row_count - found->here.row_count;
	comparison->correction.hash.high += found->there.hash.high - found->here.hash.high;
	comparison->correction.hash.low += found->there.hash.low - found->here.hash.low;
}

static LargeObjectComparison
compare_until(PeerConnection *peer, Deadline deadline)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum large object batch",
												  ALLOCSET_DEFAULT_SIZES);
	Candidate  *batch = palloc(BATCH_OBJECTS * sizeof(Candidate));
	LargeObjectComparison comparison = {0};
	Oid			after = InvalidOid;
	bool		is_last = false;

	(void) peer_query(peer, "SET quorum.read_consistency = 'local'", 0, NULL);
	while (!is_last)
	{
		MemoryContext old_context;
		int			count;

		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the large objects were not compared in time")));
		old_context = MemoryContextSwitchTo(context);
		count = list_batch(peer, after, batch);
		is_last = count < BATCH_OBJECTS;
		if (!is_last)
			after = batch[count - 1].object;
		for (int round = 0; round < ROUNDS && count > 0; round++)
			count = compare_round(peer, batch, count, round == 0);
		MemoryContextSwitchTo(old_context);
		MemoryContextReset(context);
		for (int i = 0; i < count; i++)
			note_difference(&comparison, &batch[i]);
	}
	pfree(batch);
	MemoryContextDelete(context);
	return comparison;
}

LargeObjectComparison
large_objects_compare(PeerConnection *peer)
{
	return compare_until(peer, NO_DEADLINE);
}

char *
large_objects_describe(const LargeObjectSet *set)
{
	StringInfoData text;
	ListCell   *cell;

	initStringInfo(&text);
	appendStringInfoString(&text, set->count == 1 ? "large object" : "large objects");
	foreach(cell, set->examples)
		appendStringInfo(&text, "%s %u", foreach_current_index(cell) > 0 ? "," : "", lfirst_oid(cell));
	if (set->count > MOST_EXAMPLES)
		appendStringInfo(&text, " and " UINT64_FORMAT " more", set->count - MOST_EXAMPLES);
	return text.data;
}

/* ---- quorum.verify() ---- */

static void
append_set(StringInfo detail, const char *label, const LargeObjectSet *set)
{
	if (set->count > 0)
		appendStringInfo(detail, "%s%s: %s.", detail->len > 0 ? " " : "", label,
						 large_objects_describe(set));
}

static void
verify_member_objects(void *argument)
{
	MemberSum  *other = argument;
	LargeObjectComparison comparison = compare_until(other->peer, other->deadline);
	StringInfoData detail;

	table_sum_add_sum(&other->sum, &comparison.correction);
	initStringInfo(&detail);
	append_set(&detail, "Only on this node", &comparison.only_here);
	append_set(&detail, "Only on that node", &comparison.only_there);
	append_set(&detail, "Different", &comparison.different);
	if (detail.len > 0)
		ereport(WARNING,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("large objects differ from those of node \"%s\"", other->node_name),
				 errdetail_internal("%s", detail.data),
				 errhint("Find out which node is right, and save the large objects that only the other has. "
						 "Then call quorum.resync() on that other node, which DELETES them.")));
}

int
large_objects_verify(const NodeStatus *status, Deadline deadline, NodeCheck *checks)
{
	TableSum	own;
	int			count = 0;

	if (!database_capture_is_complete())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("large objects are not replicated in this database"),
				 errhint("Call quorum.replicate_database().")));
	own = sum_of(InvalidOid);
	for (int i = 0; i < status->member_count; i++)
	{
		const MemberState *member = &status->members[i];
		MemberSum	other = {member->node_name, deadline, own};

		if (!member->is_witness &&
			(member->node_id == shmem_node_id() || verify_with_member(member, "large objects", &other.peer, verify_member_objects, &other)))
			checks[count++] = (NodeCheck) {member->node_id, member->is_voter, CHECK_DONE, other.sum};
	}
	return count;
}
