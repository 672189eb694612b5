/*
 * state_damage.c
 *	  Compares pg_quorum's own tables with the system catalogs; see the header.
 *
 * Each comparison is one query.  Under two snapshots, a commit in between would look like damage.
 *
 * Locks: ACCESS SHARE on the tables that are compared.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "utils/lsyscache.h"

#include "base/catalog/adoption_state.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/own_database.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/state_damage.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/database_visit.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/util/internal_query.h"

typedef struct Invariant
{
	const char *table;			/* older versions of the extension lack some */
	const char *query;			/* returns a text if the invariant is broken */
} Invariant;

static const Invariant invariants[] = {
	{"position",
	"SELECT format('quorum.position has %s rows instead of 1', count(*))"
	" FROM quorum.position HAVING count(*) <> 1"},
	{"position_ring",
	"SELECT format('quorum.position_ring has %s rows instead of 64', count(*))"
	" FROM quorum.position_ring HAVING count(*) <> 64"},
	{"replicated_schema",
	"SELECT 'quorum.replicated_schema lacks the row of the database' FROM pg_seclabel"
	" WHERE classoid = 'pg_class'::regclass AND objoid = 'quorum.replicated_schema'::regclass"
	" AND provider = '" CLUSTER_LABEL_PROVIDER "' AND label = '" COMPLETE_LABEL "'"
	" AND NOT EXISTS (SELECT FROM quorum.replicated_schema WHERE schema_name = '')"},
};

typedef struct StateCheck
{
	pg_atomic_uint32 is_wanted;
	char		elsewhere[NAMEDATALEN + 2 * FINDING_BYTES]; /* under QuorumShmem->lock */
} StateCheck;

static StateCheck *shared = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u32(&shared->is_wanted, 0);
}

const SharedArea state_damage_area = {
	.name = "pg_quorum state check",
	.pointer = &shared,
	.size = sizeof(StateCheck),
	.initialize = initialize_shared
};

/* 0 until the consensus worker has read the journal. */
static int
member_count(void)
{
	return *(volatile int *) &QuorumShmem->status.member_count;
}

/* Only a cluster of one adopts its database, and it admits no member before it has finished. */
bool
state_allows_idle_triggers(void)
{
	return !database_is_replicated() && !database_list_looks_lost() &&
		(member_count() == 1 || !identity_exists());
}

void
state_damage_set_elsewhere(const char *damage)
{
	const char *text = damage != NULL ? damage : "";

	/* The caller is the only process that writes it. */
	if (strncmp(shared->elsewhere, text, sizeof(shared->elsewhere) - 1) == 0)
		return;
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	strlcpy(shared->elsewhere, text, sizeof(shared->elsewhere));
	LWLockRelease(QuorumShmem->lock);
	state_damage_request_check();
}

static char *
damage_elsewhere(void)
{
	char		text[sizeof(shared->elsewhere)];

	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	strlcpy(text, shared->elsewhere, sizeof(text));
	LWLockRelease(QuorumShmem->lock);
	return text[0] != '\0' ? pstrdup(text) : NULL;
}

static char *
damage_here(void)
{
	Oid			schema = get_namespace_oid("quorum", false);
	List	   *unlisted;

	/* An initial sync fills the tables step by step, and the node takes no writes meanwhile. */
	if (copy_is_unfinished())
		return NULL;
	for (int i = 0; i < lengthof(invariants); i++)
	{
		char	   *damage = OidIsValid(get_relname_relid(invariants[i].table, schema)) ?
			internal_query_value(invariants[i].query, 0, NULL, NULL) : NULL;

		if (damage != NULL)
			return damage;
	}
	if (member_count() == 0 || state_allows_idle_triggers())
		return NULL;
	unlisted = adoption_tables_with_idle_triggers();
	if (unlisted == NIL)
		return NULL;
	return psprintf("quorum.replicated_table lacks %d of the replicated tables, such as \"%s\"",
					list_length(unlisted), get_rel_name(linitial_oid(unlisted)));
}

char *
state_damage_find(void)
{
	char	   *damage = damage_here();

	return damage != NULL || OidIsValid(own_tagged_database()) ? damage : damage_elsewhere();
}

void
state_damage_request_check(void)
{
	visit_request(own_tagged_database());
	pg_atomic_write_u32(&shared->is_wanted, 1);
	shmem_wake_apply();
}

/* The request stays until the members are known, since the check needs their number. */
bool
state_damage_take_request(void)
{
	return pg_atomic_read_u32(&shared->is_wanted) != 0 && member_count() != 0 &&
		pg_atomic_exchange_u32(&shared->is_wanted, 0) != 0;
}
