/*
 * change_filter.c
 *	  Decides which decoded changes belong in the stream of a cluster slot; see change_filter.h.
 *
 * A muted change has the replication origin DoNotReplicateId, which PostgreSQL reserves for this
 * purpose.  Each WAL record carries its origin, so decoding needs no state for it.
 */
#include "postgres.h"

#include "catalog/pg_inherits.h"
#include "replication/origin.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/util/compat_replication.h"
#include "log/markers/change_filter.h"

static bool is_reloading = false;

bool
changes_set_muted(bool is_muted)
{
	bool		was_muted = origin_is_muted(SESSION_ORIGIN);

	if (quorum_cluster_slots)
		SESSION_ORIGIN = is_muted ? DoNotReplicateId : InvalidReplOriginId;
	return was_muted;
}

void
changes_set_reloading(bool reloads)
{
	is_reloading = reloads;
	(void) changes_set_muted(reloads);
}

bool
changes_are_reloaded(void)
{
	return is_reloading;
}

bool
origin_is_muted(ReplOriginId origin)
{
	return origin == DoNotReplicateId;
}

void
change_filter_note_marker(ChangeFilter *filter, const Marker *marker)
{
	MemoryContext old_context = MemoryContextSwitchTo(filter->context);

	if (marker->kind == MARKER_FILL_BEGIN)
		filter->filled_tables = lappend_oid(filter->filled_tables, marker->relid);
	else if (marker->kind == MARKER_FILL_END)
		filter->filled_tables = list_delete_oid(filter->filled_tables, marker->relid);
	MemoryContextSwitchTo(old_context);
}

/* A historic snapshot shows only the system catalogs, so quorum.replicated_table cannot be asked. */
static bool
has_capture_trigger(Relation relation)
{
	const TriggerDesc *triggers = relation->trigdesc;

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		if (triggers->triggers[i].tgisinternal &&
			strcmp(triggers->triggers[i].tgname, CAPTURE_TRIGGER_NAME) == 0)
			return true;
	return false;
}

/* A partitioned table has no trigger, but a TRUNCATE names it, and publications may need that. */
static bool
has_captured_partition(Relation parent)
{
	List	   *relids = find_all_inheritors(RelationGetRelid(parent), NoLock, NULL);
	bool		found = false;

	for (int i = 0; i < list_length(relids) && !found; i++)
	{
		Relation	partition = RelationIdGetRelation(list_nth_oid(relids, i));

		if (!RelationIsValid(partition))
			elog(ERROR, "could not open relation with OID %u", list_nth_oid(relids, i));
		found = has_capture_trigger(partition);
		RelationClose(partition);
	}
	list_free(relids);
	return found;
}

static bool
is_replicated(const ChangeFilter *filter, Relation relation)
{
	if (relation->rd_rel->relkind == RELKIND_PARTITIONED_TABLE)
		return has_captured_partition(relation);
	return has_capture_trigger(relation) ||
		list_member_oid(filter->filled_tables, RelationGetRelid(relation));
}

bool
change_filter_passes(const ChangeFilter *filter, Relation relation, const ReorderBufferChange *change)
{
	char	   *schema;
	bool		is_own_table;

	if (origin_is_muted(change->origin_id) || !is_replicated(filter, relation))
		return false;
	schema = get_namespace_name(RelationGetNamespace(relation));
	is_own_table = strcmp(schema, "quorum") == 0;
	pfree(schema);
	return !is_own_table;
}
