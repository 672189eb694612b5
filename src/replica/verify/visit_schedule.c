/*
 * visit_schedule.c
 *	  When each tagged database is visited, and what was found there; see the header.
 *
 * A database gets a look when this process first sees it, on request, after a reload, and otherwise
 * every 15 minutes.  One with findings gets it again soon, but all of those together only about
 * once in five seconds.  Automatic table checks go through one database after the other.
 *
 * All of this is the memory of one process, so its successor begins with a look at every database.
 *
 * Locks: those of the shared catalogs.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "base/catalog/instance.h"
#include "base/catalog/own_database.h"
#include "base/catalog/quarantine_count.h"
#include "base/node/check_job.h"
#include "base/node/config.h"
#include "base/node/database_visit.h"
#include "base/node/shmem.h"
#include "base/util/worker_step.h"
#include "ipc/apply/database_tasks.h"
#include "ipc/apply/worker_slots.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/node_problems.h"
#include "replica/health/findings.h"
#include "replica/health/index_problems.h"
#include "replica/verify/visit_schedule.h"

#define LOOK_INTERVAL_MS (15 * 60 * 1000)
#define UNSETTLED_INTERVAL_MS INDEX_PROBLEMS_INTERVAL_MS
#define REQUEST_INTERVAL_MS 1000	/* between the requested looks at one database */
#define LIST_INTERVAL_MS 1000
#define RETRY_MS 500
#define CHECK_POLL_SHORTEST_MS 200
#define CHECK_POLL_LONGEST_MS 30000

typedef struct KnownDatabase
{
	Oid			oid;
	NameData	name;
	bool		has_had_look;
	bool		is_unsettled;
	int64		looked_at;		/* monotonic_us() */
	Deadline	next_look;
	Deadline	next_check;
	int64		found_at[FINDING_COUNT];	/* by the first look of those in a row; or 0 */
	char		findings[FINDING_COUNT][FINDING_BYTES]; /* those that are reported */
} KnownDatabase;

static List *databases = NIL;	/* KnownDatabase, in TopMemoryContext */
static Deadline next_listing = 0;
static Deadline next_run = NO_DEADLINE;

static bool is_visiting = false;
static DatabaseVisit visit;		/* the last one that was started */

/* The database that the automatic checks are in, and the check that is under way there. */
static Oid	checked_database = InvalidOid;
static BackgroundCheck background;
static int64 check_began_at;

/* ---- the list of databases ---- */

static KnownDatabase *
find_known(Oid oid)
{
	ListCell   *cell;

	foreach(cell, databases)
		if (((KnownDatabase *) lfirst(cell))->oid == oid)
			return lfirst(cell);
	return NULL;
}

static void
add_database(const TaggedDatabase *tagged)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);
	KnownDatabase *database = find_known(tagged->oid);

	if (database == NULL)
	{
		database = palloc0(sizeof(KnownDatabase));
		database->oid = tagged->oid;
		databases = lappend(databases, database);
	}
	database->name = tagged->name;
	MemoryContextSwitchTo(old_context);
}

static void
list_databases(void)
{
	static bool may_have_leftovers = true;
	MemoryContext context = CurrentMemoryContext;
	List	   *oids = NIL;
	ListCell   *cell;

	worker_begin_transaction();
	foreach(cell, tagged_databases())
	{
		const TaggedDatabase *tagged = lfirst(cell);

		if (tagged->is_dropped)
			continue;
		add_database(tagged);
		oids = lappend_oid(oids, tagged->oid);
	}
	foreach(cell, databases)
	{
		KnownDatabase *database = lfirst(cell);

		if (list_member_oid(oids, database->oid))
			continue;
		databases = foreach_delete_current(databases, cell);
		pfree(database);
		may_have_leftovers = true;
	}
	quarantine_count_prune();
	if (may_have_leftovers)
		database_directories_prune();
	may_have_leftovers = false;
	worker_commit_transaction();
	MemoryContextSwitchTo(context);
}

/* ---- results ---- */

static void
publish_findings(void)
{
	bool		lacks_slots = instance_is_replicated() &&
		(database_workers_lack_slots() || visits_lack_slots());

	for (int finding = 0; finding < FINDING_COUNT; finding++)
	{
		const KnownDatabase *first = NULL;
		int			count = 0;
		ListCell   *cell;

		foreach(cell, databases)
			if (((KnownDatabase *) lfirst(cell))->findings[finding][0] != '\0' && count++ == 0)
				first = lfirst(cell);
		finding_set_elsewhere((Finding) finding, count, first != NULL ? NameStr(first->name) : NULL,
							  first != NULL ? first->findings[finding] : NULL);
	}
	node_problem_set_or_clear(PROBLEM_TOO_FEW_WORKERS, lacks_slots ? "max_worker_processes" : NULL);
}

/* An index is invalid for a moment in every build, so that counts only if it lasts. */
static void
take_finding(KnownDatabase *database, Finding finding)
{
	const char *detail = visit.findings[finding];
	bool		may_pass = finding == FINDING_INDEX_MISSING || finding == FINDING_INDEX_INVALID;

	if (detail[0] == '\0')
		database->found_at[finding] = 0;
	else if (database->found_at[finding] == 0)
		database->found_at[finding] = monotonic_us();
	if (detail[0] == '\0' || !may_pass || ms_since(database->found_at[finding]) >= UNSETTLED_INTERVAL_MS)
		strlcpy(database->findings[finding], detail, FINDING_BYTES);
}

static void
take_look(KnownDatabase *database)
{
	int64		unsettled = 0;
	Deadline	next_look;
	ListCell   *cell;

	for (int finding = 0; finding < FINDING_COUNT && visit.has_findings; finding++)
		take_finding(database, (Finding) finding);
	database->has_had_look |= visit.has_findings;
	database->is_unsettled = !visit.is_settled;
	foreach(cell, databases)
		unsettled += ((KnownDatabase *) lfirst(cell))->is_unsettled ? 1 : 0;
	next_look = deadline_in_ms(visit.is_settled ? LOOK_INTERVAL_MS :
							   Min(unsettled * UNSETTLED_INTERVAL_MS, LOOK_INTERVAL_MS));
	database->next_look = Min(database->next_look, next_look);	/* a request may have come meanwhile */
}

/* The longer a check has taken, the less often a visitor is started to see whether it is over. */
static void
take_check(KnownDatabase *database)
{
	int64		delay_ms = Min(quorum_check_interval_s * INT64CONST(1000), LOOK_INTERVAL_MS);

	if (visit.background.index != background.index)
		check_began_at = monotonic_us();
	background = visit.background;
	if (deadline_has_passed(background.deadline))
		background.index = 0;
	checked_database = background.index != 0 ? database->oid : InvalidOid;
	if (background.index != 0)
		delay_ms = Min(CHECK_POLL_SHORTEST_MS + ms_since(check_began_at) / 2, CHECK_POLL_LONGEST_MS);
	database->next_check = deadline_in_ms(delay_ms);
}

static void
collect_visit(void)
{
	KnownDatabase *database;

	if (!is_visiting || !visit_collect(&visit))
		return;
	is_visiting = false;
	database = find_known(visit.database);
	if (database != NULL && visit.wants_look)
		take_look(database);
	if (database != NULL && visit.may_check)
		take_check(database);
}

/* ---- the next visit ---- */

static void
take_requests(void)
{
	VisitRequests requests;
	ListCell   *cell;

	visit_take_requests(&requests);
	foreach(cell, databases)
	{
		KnownDatabase *database = lfirst(cell);

		if (visit_is_requested(&requests, database->oid))
			database->next_look = Min(database->next_look,
									  database->looked_at + REQUEST_INTERVAL_MS * INT64CONST(1000));
	}
}

static Deadline
check_due(const KnownDatabase *database, bool may_check)
{
	return may_check && (!OidIsValid(checked_database) || checked_database == database->oid) ?
		database->next_check : NO_DEADLINE;
}

/* The worker that is evicted needs a moment to exit. */
static void
make_room(void)
{
	static Deadline next_eviction = 0;

	if (interval_is_due(&next_eviction, RETRY_MS))
		(void) worker_slots_evict();
}

void
visit_schedule_summon(Oid database)
{
	if (!visit_summon(database))
		make_room();
}

/* Returns when to call it again.  A visitor wakes this process when it exits. */
static Deadline
start_next_visit(bool may_check, TimestampTz checks_since)
{
	KnownDatabase *next = NULL;
	Deadline	due = NO_DEADLINE;
	VisitStart	outcome;
	ListCell   *cell;

	foreach(cell, databases)
	{
		KnownDatabase *database = lfirst(cell);
		Deadline	own_due = Min(database->next_look, check_due(database, may_check));

		if (own_due < due)
		{
			due = own_due;
			next = database;
		}
	}
	if (next == NULL || !deadline_has_passed(due))
		return due;
	if (check_job_is_offered()) /* the log waits for that job's visitor */
		return deadline_in_ms(RETRY_MS);

	visit = (DatabaseVisit) {
		.database = next->oid,
		.wants_look = deadline_has_passed(next->next_look),
		.is_first_look = !next->has_had_look,
		.may_check = deadline_has_passed(check_due(next, may_check)),
		.checks_since = checks_since,
		.background = background
	};
	outcome = visit_start(&visit);
	if (outcome == VISIT_NO_SLOT)
		make_room();
	if (outcome != VISIT_STARTED)
		return deadline_in_ms(RETRY_MS);
	is_visiting = true;
	if (visit.wants_look)
	{
		next->looked_at = monotonic_us();
		next->next_look = NO_DEADLINE;
	}
	return NO_DEADLINE;
}

static bool
has_tagged_databases(void)
{
	NodeIdentity identity;

	if (!instance_is_replicated() || !turn_is_initialised())
		return false;
	shmem_get_identity(&identity);
	return !identity.is_witness;
}

void
visit_schedule_run(bool may_check, TimestampTz checks_since)
{
	next_run = NO_DEADLINE;
	if (databases == NIL && !is_visiting && !has_tagged_databases())
		return;
	if (interval_is_due(&next_listing, LIST_INTERVAL_MS))
		list_databases();
	take_requests();
	collect_visit();
	if (!may_check || find_known(checked_database) == NULL)
	{
		checked_database = InvalidOid;
		background.index = 0;
	}
	if (!is_visiting)
		next_run = start_next_visit(may_check, checks_since);
	publish_findings();
}

long
visit_schedule_due_ms(void)
{
	return next_run == NO_DEADLINE ? LOOK_INTERVAL_MS : ms_until(next_run);
}

bool
visit_schedule_is_checking(void)
{
	return OidIsValid(checked_database) || (is_visiting && visit.may_check);
}

void
visit_schedule_note_reload(void)
{
	ListCell   *cell;

	foreach(cell, databases)
	{
		KnownDatabase *database = lfirst(cell);

		database->next_look = database->next_check = 0;
	}
}
