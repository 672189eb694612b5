/*
 * visitor.c
 *	  The worker that does in one tagged database what the check worker does in the home database, and
 *	  then exits (base/node/database_visit.h).
 *
 * Must never wait for anything for long, except that it sums up a table: it keeps the visitors of
 * other databases out.  It keeps no state, so CREATE and DROP DATABASE may end it at any time.
 *
 * Locks: those of check_worker.c and index_problems.c; SHARE on quorum.table_health, without waiting.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/state_damage.h"
#include "base/catalog/table_health.h"
#include "base/node/database_visit.h"
#include "base/node/workers.h"
#include "base/util/worker_step.h"
#include "replica/health/config_check.h"
#include "replica/health/findings.h"
#include "replica/health/index_problems.h"
#include "replica/health/stray_privileges.h"
#include "replica/verify/check_worker.h"
#include "tables/indexes/index_builder.h"
#include "tables/indexes/index_notes.h"

#define STEP_TIMEOUT_MS 10000

static DatabaseVisit visit;
static Oid	table_health = InvalidOid;
static bool is_settled = true;

static void
find_extension(void)
{
	Oid			schema = get_namespace_oid("quorum", true);

	table_health = OidIsValid(schema) ? get_relname_relid("table_health", schema) : InvalidOid;
}

/*
 * A copy of a template inherits its quarantine.  The lock comes before the snapshot, or this could
 * overwrite what apply has published and is about to commit.
 */
static void
publish_quarantine(void)
{
	StartTransactionCommand();
	if (ConditionalLockRelationOid(table_health, ShareLock))
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		table_health_publish();
		is_settled &= !replicated_tables_quarantined();
		PopActiveSnapshot();
	}
	else
		is_settled = false;
	CommitTransactionCommand();
}

/* A database that is being adopted has triggers on tables that are not replicated yet. */
static void
find_damage(void)
{
	if (database_is_replicated() || database_list_looks_lost())
		finding_set(FINDING_STATE_DAMAGE, state_damage_find());
}

static void
look_at_indexes(void)
{
	index_builder_visit(visit.is_first_look);
	index_problems_find();

	/* The transaction that gives an index up may not have committed yet. */
	is_settled &= index_notes(NOTE_INVALIDATED) == NIL;
}

static bool
succeeds(const ErrorData *error)
{
	if (error != NULL)
		ereport(DEBUG1, (errmsg_internal("could not examine the database: %s", error->message)));
	return error == NULL;
}

/* Damage may make the other steps fail, and must be reported all the same. */
static void
look(void)
{
	bool		is_complete = succeeds(worker_try_in_transaction(find_damage, STEP_TIMEOUT_MS));

	is_complete &= succeeds(worker_try(publish_quarantine, STEP_TIMEOUT_MS));
	is_complete &= succeeds(worker_try_in_transaction(look_at_indexes, STEP_TIMEOUT_MS));
	is_complete &= succeeds(worker_try_in_transaction(config_check_packages, STEP_TIMEOUT_MS));
	is_complete &= succeeds(worker_try_in_transaction(stray_privileges_find, STEP_TIMEOUT_MS));
	visit.has_findings = is_complete || finding_get(FINDING_STATE_DAMAGE)[0] != '\0';
	for (int finding = 0; finding < FINDING_COUNT; finding++)
	{
		strlcpy(visit.findings[finding], finding_get((Finding) finding), FINDING_BYTES);
		is_settled &= visit.findings[finding][0] == '\0';
	}
	visit.is_settled = is_settled && is_complete;
}

void
quorum_visitor_main(Datum argument)
{
	bool		all_sent;

	worker_accept_signals();
	if (!visit_attach(argument, &visit))
		return;
	check_worker_connect();
	MemoryContextSwitchTo(AllocSetContextCreate(TopMemoryContext, "quorum visitor", ALLOCSET_DEFAULT_SIZES));

	/* A new database may not have the extension yet. */
	if (!succeeds(worker_try_in_transaction(find_extension, STEP_TIMEOUT_MS)) || !OidIsValid(table_health))
		return;
	all_sent = check_worker_visit(&visit);
	if (visit.wants_look)
		look();
	visit.is_settled &= all_sent;
	visit_report(&visit);
	if (!all_sent && !visit.wants_look)
		visit_request(visit.database);
}
