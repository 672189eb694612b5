/*
 * unfinished_copy.c
 *	  The mark on a database whose initial sync is unfinished; see the header.
 *
 * The label is on quorum.position, and each change of it invalidates that relation.  That of the
 * instance is on the tablespace pg_global, where all databases see it, and invalidates pg_shseclabel.
 *
 * Locks: those on pg_seclabel.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_shseclabel.h"
#include "catalog/pg_tablespace.h"
#include "commands/seclabel.h"
#include "port/atomics.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/former_member.h"
#include "base/util/relcache_callbacks.h"

#define UNFINISHED_LABEL "unfinished copy"
#define MAY_DROP_LABEL UNFINISHED_LABEL " that may drop local objects"
#define COPIED_PREFIX "copied "

/* The transaction that removed the mark, if one has since the server started. */
typedef struct LastStep
{
	pg_atomic_uint32 xid;
	pg_atomic_uint64 ended_at;	/* a TimestampTz; 0 if there was none */
} LastStep;

static LastStep *last_step = NULL;

static Oid	labeled_relid = InvalidOid;
static bool is_known = false;
static bool is_unfinished = false;
static bool instance_is_unfinished = false;

static const ObjectAddress whole_instance = {TableSpaceRelationId, GLOBALTABLESPACE_OID, 0};

static Oid
find_relation(void)
{
	Oid			schema = get_namespace_oid("quorum", true);

	return OidIsValid(schema) ? get_relname_relid("position", schema) : InvalidOid;
}

static void
note_invalidation(Datum argument, Oid relid)
{
	if (!OidIsValid(relid) || !OidIsValid(labeled_relid) || relid == labeled_relid ||
		relid == SharedSecLabelRelationId)
		is_known = false;
}

static void
read_label(void)
{
	relcache_callback_add(note_invalidation);
	labeled_relid = InvalidOid;
	is_known = true;			/* an invalidation meanwhile resets it */
	PG_TRY();
	{
		labeled_relid = find_relation();
		is_unfinished = OidIsValid(labeled_relid) &&
			relation_has_cluster_label(labeled_relid, UNFINISHED_LABEL);
		instance_is_unfinished = instance_copy_is_unfinished();
	}
	PG_CATCH();
	{
		is_known = false;
		PG_RE_THROW();
	}
	PG_END_TRY();
}

pg_attribute_hot bool
copy_is_unfinished(void)
{
	if (!is_known)
		read_label();
	return is_unfinished || instance_is_unfinished;
}

bool
copy_steps_are_unfinished(void)
{
	return copy_is_unfinished() && is_unfinished;
}

static void
set_label(const char *label)
{
	ObjectAddress object = {RelationRelationId, find_relation(), 0};

	SetSecurityLabel(&object, CLUSTER_LABEL_PROVIDER, label);
	CacheInvalidateRelcacheByRelid(object.objectId);
	CommandCounterIncrement();
}

void
copy_mark_unfinished(void)
{
	set_label(UNFINISHED_LABEL);
}

void
copy_unmark(void)
{
	set_label(NULL);
}

void
copy_note_last_commit_begins(void)
{
	pg_atomic_write_u32(&last_step->xid, GetTopTransactionId());
	pg_write_barrier();
	pg_atomic_write_u64(&last_step->ended_at, DT_NOEND);
}

void
copy_note_last_commit_ended(void)
{
	pg_atomic_write_u64(&last_step->ended_at, GetCurrentTimestamp());
}

/* The time only keeps the transaction ID from being used after it has wrapped around. */
pg_attribute_hot bool
copy_is_unfinished_for_snapshot(void)
{
	if (copy_is_unfinished())
		return true;
	if (GetCurrentTransactionStartTimestamp() > (TimestampTz) pg_atomic_read_u64(&last_step->ended_at))
		return false;
	pg_read_barrier();
	return ActiveSnapshotSet() && IsMVCCSnapshot(GetActiveSnapshot()) &&
		XidInMVCCSnapshot(pg_atomic_read_u32(&last_step->xid), GetActiveSnapshot());
}

void
refuse_unfinished_copy(void)
{
	if (copy_is_unfinished())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database holds an unfinished copy of a cluster's tables"),
				 errdetail("The data is from a node whose initial sync had not ended."),
				 errhint("Use a backup of another node. Alternatively, " REJOIN_HINT)));
}

/* ---- the whole instance ---- */

uint64
instance_copied_index(void)
{
	const char *label = GetSecurityLabel(&whole_instance, CLUSTER_LABEL_PROVIDER);

	if (label == NULL)
		return 0;
	if (strncmp(label, COPIED_PREFIX, strlen(COPIED_PREFIX)) == 0)
		return strtou64(label + strlen(COPIED_PREFIX), NULL, 10);
	return PG_UINT64_MAX;
}

bool
instance_copy_is_unfinished(void)
{
	return instance_copied_index() == PG_UINT64_MAX;
}

bool
instance_mark_allows_drops(void)
{
	const char *label = GetSecurityLabel(&whole_instance, CLUSTER_LABEL_PROVIDER);

	return label != NULL && strcmp(label, MAY_DROP_LABEL) == 0;
}

static void
set_instance_label(const char *label)
{
	SetSecurityLabel(&whole_instance, CLUSTER_LABEL_PROVIDER, label);
	CacheInvalidateRelcacheByRelid(SharedSecLabelRelationId);
	CommandCounterIncrement();
}

void
instance_mark_unfinished(bool may_drop_local_objects)
{
	set_instance_label(may_drop_local_objects ? MAY_DROP_LABEL : UNFINISHED_LABEL);
}

void
instance_mark_copied(uint64 highest_index)
{
	if (highest_index != instance_copied_index())
		set_instance_label(highest_index > 0 ? psprintf(COPIED_PREFIX UINT64_FORMAT, highest_index) : NULL);
}

static void
initialize_shared(void)
{
	pg_atomic_init_u32(&last_step->xid, InvalidTransactionId);
	pg_atomic_init_u64(&last_step->ended_at, 0);
}

const SharedArea unfinished_copy_area = {
	.name = "pg_quorum unfinished copy",
	.pointer = &last_step,
	.size = sizeof(LastStep),
	.initialize = initialize_shared
};
