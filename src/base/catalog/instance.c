/*
 * instance.c
 *	  The labels that say which databases are replicated; see the header.
 *
 * The server has no cache of shared labels, and sends no invalidation for them.  So whoever sets
 * one invalidates the relcache entry of pg_shseclabel, which reaches the sessions of all databases.
 *
 * Locks: those on pg_shseclabel and pg_database.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_database.h"
#include "catalog/pg_shseclabel.h"
#include "commands/dbcommands.h"
#include "commands/seclabel.h"
#include "common/pg_prng.h"
#include "miscadmin.h"
#include "port/atomics.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/node/config.h"
#include "base/node/late_settings.h"
#include "base/node/workers.h"
#include "base/util/catalog_scan.h"
#include "base/util/relcache_callbacks.h"

#define INSTANCE_LABEL "instance"
#define TAG_PREFIX "tag "
#define CREATED_SUFFIX " created"
#define DROPPED_SUFFIX " dropped"
#define TAG_HINTS 4096

typedef enum Published
{
	PUBLISHED_NOTHING,
	PUBLISHED_NO,
	PUBLISHED_YES
} Published;

static pg_atomic_uint32 *shared = NULL;

/* A cached value is valid if it was read at the current count of invalidations. */
static uint64 invalidations = 1;
static uint64 own_tag_read_at = 0;
static uint64 is_replicated_read_at = 0;
static uint32 own_tag = 0;
static bool is_replicated = false;

static bool may_have_changed = false;	/* the label of the home database, in this transaction */
static Published committing = PUBLISHED_NOTHING;

/* ---- labels ---- */

static char *
get_label(Oid database)
{
	ObjectAddress object = {DatabaseRelationId, database, 0};

	return GetSecurityLabel(&object, CLUSTER_LABEL_PROVIDER);
}

static Oid
home_database(void)
{
	return get_database_oid(quorum_database, true);
}

static void
note_change(Oid database)
{
	CacheInvalidateRelcacheByRelid(SharedSecLabelRelationId);
	may_have_changed |= database == home_database();
}

static void
set_label(Oid database, const char *label)
{
	ObjectAddress object = {DatabaseRelationId, database, 0};

	SetSecurityLabel(&object, CLUSTER_LABEL_PROVIDER, label);
	note_change(database);
	CommandCounterIncrement();
}

/* Fills in all but the OID and the name.  Returns false if the label has no tag. */
static bool
parse_label(const char *label, TaggedDatabase *database)
{
	char	   *suffix;
	uint64		tag;

	if (label == NULL || strncmp(label, TAG_PREFIX, strlen(TAG_PREFIX)) != 0)
		return false;
	tag = strtou64(label + strlen(TAG_PREFIX), &suffix, 10);
	database->tag = (uint32) tag;
	database->is_created = strcmp(suffix, CREATED_SUFFIX) == 0;
	database->is_dropped = strcmp(suffix, DROPPED_SUFFIX) == 0;
	return tag > 0 && tag <= PG_UINT32_MAX &&
		(suffix[0] == '\0' || database->is_created || database->is_dropped);
}

/* ---- this session's view ---- */

static void
note_invalidation(Datum argument, Oid relid)
{
	if (relid == SharedSecLabelRelationId || !OidIsValid(relid))
		invalidations++;
}

static bool
can_read_catalogs(void)
{
	return OidIsValid(MyDatabaseId) && IsTransactionState();
}

pg_attribute_hot bool
in_home_database(void)
{
	static Oid	known_database = InvalidOid;
	static const char *known_home = NULL;
	static bool is_home = false;
	const char *home = late_settings_database();

	/* A statement that has run since before the server entered its cluster must notice that, too. */
	if ((known_database != MyDatabaseId || known_home != home) && can_read_catalogs())
	{
		char	   *name = get_database_name(MyDatabaseId);

		is_home = name != NULL && strcmp(name, home) == 0;
		known_database = MyDatabaseId;
		known_home = home;
	}
	return is_home;
}

static pg_noinline void
read_own_tag(void)
{
	uint64		began_at = invalidations;
	TaggedDatabase database;

	relcache_callback_add(note_invalidation);
	own_tag = parse_label(get_label(MyDatabaseId), &database) ? database.tag : 0;
	own_tag_read_at = began_at;
	workers_default_database = own_tag != 0 ? MyDatabaseId : InvalidOid;
}

pg_attribute_hot uint32
own_database_tag(void)
{
	if (!in_home_database() && own_tag_read_at != invalidations && can_read_catalogs())
		read_own_tag();
	return own_tag;
}

pg_attribute_hot bool
in_quorum_database(void)
{
	return in_home_database() || own_database_tag() != 0;
}

static Published
read_home_label(void)
{
	const char *label = get_label(home_database());

	return label != NULL && strcmp(label, INSTANCE_LABEL) == 0 ? PUBLISHED_YES : PUBLISHED_NO;
}

bool
instance_is_replicated(void)
{
	uint64		began_at = invalidations;

	if (!can_read_catalogs())
		return shared != NULL && pg_atomic_read_u32(shared) == PUBLISHED_YES;
	if (is_replicated_read_at != began_at)
	{
		relcache_callback_add(note_invalidation);
		is_replicated = read_home_label() == PUBLISHED_YES;
		is_replicated_read_at = began_at;
	}
	return is_replicated;
}

/* ---- all databases ---- */

TaggedDatabase *
tagged_database_by_oid(Oid oid)
{
	TaggedDatabase database = {.oid = oid};
	const char *name;

	if (!parse_label(get_label(oid), &database) || (name = get_database_name(oid)) == NULL)
		return NULL;
	namestrcpy(&database.name, name);
	return memcpy(palloc(sizeof(database)), &database, sizeof(database));
}

List *
tagged_databases(void)
{
	List	   *databases = NIL;
	ListCell   *cell;

	foreach(cell, catalog_scan(DatabaseRelationId, DatabaseOidIndexId, NULL, 0, NULL))
	{
		HeapTuple	row = lfirst(cell);
		TaggedDatabase *database = tagged_database_by_oid(((Form_pg_database) GETSTRUCT(row))->oid);

		if (database != NULL)
			databases = lappend(databases, database);
	}
	return databases;
}

TaggedDatabase *
tagged_database_by_tag(uint32 tag)
{
	/* The apply worker asks in each round, so try the database that had this tag last. */
	static Oid	hints[TAG_HINTS];
	Oid		   *hint = &hints[tag % TAG_HINTS];
	TaggedDatabase *database = OidIsValid(*hint) ? tagged_database_by_oid(*hint) : NULL;
	ListCell   *cell;

	if (database != NULL && database->tag == tag)
		return database;
	foreach(cell, tagged_databases())
	{
		database = lfirst(cell);
		if (database->tag != tag)
			continue;
		*hint = database->oid;
		return database;
	}
	return NULL;
}

/* ---- changes ---- */

uint32
instance_new_tag(void)
{
	uint32		tag;

	do
		tag = pg_prng_uint32(&pg_global_prng_state);
	while (tag == 0 || tagged_database_by_tag(tag) != NULL);
	return tag;
}

void
instance_set_replicated(bool replicated)
{
	set_label(get_database_oid(quorum_database, false), replicated ? INSTANCE_LABEL : NULL);
}

void
database_set_tag(Oid database, uint32 tag, bool is_created)
{
	set_label(database,
			  tag == 0 ? NULL : psprintf(TAG_PREFIX "%u%s", tag, is_created ? CREATED_SUFFIX : ""));
}

void
database_set_dropped(Oid oid)
{
	const TaggedDatabase *database = tagged_database_by_oid(oid);

	if (database == NULL)
		elog(ERROR, "database %u has no tag", oid);
	set_label(oid, psprintf(TAG_PREFIX "%u" DROPPED_SUFFIX, database->tag));
}

static bool
is_valid_label(Oid oid, const char *label)
{
	TaggedDatabase database;
	const TaggedDatabase *other;

	if (oid == home_database())
		return strcmp(label, INSTANCE_LABEL) == 0;
	if (!parse_label(label, &database))
		return false;
	other = tagged_database_by_tag(database.tag);
	return other == NULL || other->oid == oid;
}

void
instance_check_label(Oid database, const char *label)
{
	if (!superuser() || quorum_ddl != DDL_LOCAL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("pg_quorum sets its security labels itself"),
				 errhint("To replicate all databases, call quorum.replicate_instance().")));
	if (label != NULL && !is_valid_label(database, label))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("\"%s\" is not a valid label for database \"%s\"",
						label, get_database_name(database)),
				 errdetail("The label of quorum.database is \"" INSTANCE_LABEL "\". That of another "
						   "database is \"tag\" and a number that no other database has.")));
	note_change(database);
}

/* ---- the copy in shared memory ---- */

void
instance_publish(void)
{
	uint32		expected = PUBLISHED_NOTHING;

	/* What a commit has published meanwhile is newer. */
	(void) pg_atomic_compare_exchange_u32(shared, &expected, read_home_label());
}

pg_attribute_hot void
instance_xact(XactEvent event)
{
	if (!may_have_changed)
		return;
	if (event == XACT_EVENT_PRE_PREPARE)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has changed the label of quorum.database")));
	if (event == XACT_EVENT_PRE_COMMIT)
	{
		CommandCounterIncrement();
		committing = read_home_label();
		return;
	}
	if (event == XACT_EVENT_COMMIT)
		pg_atomic_write_u32(shared, committing);
	may_have_changed = false;
}

static void
initialize_shared(void)
{
	pg_atomic_init_u32(shared, PUBLISHED_NOTHING);
}

const SharedArea instance_area = {
	.name = "pg_quorum instance",
	.pointer = &shared,
	.size = sizeof(pg_atomic_uint32),
	.initialize = initialize_shared
};
