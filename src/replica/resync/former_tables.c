/*
 * former_tables.c
 *	  The IDs of the marked tables of a server that rejoins; see the header.
 *
 * Locks: QuorumShmem->log_state_lock, to write the record.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_tables.h"
#include "base/node/former_member.h"
#include "base/node/shmem.h"
#include "base/util/relation_name.h"
#include "replica/resync/former_tables.h"

static List *listed;

static uint32
hash_name(Oid relid)
{
	const char *name = qualified_name_of(relid);

	return hash_bytes((const unsigned char *) name, (int) strlen(name));
}

static void
list_table(Oid relid)
{
	FormerCopy *copy;

	if (get_rel_name(relid) == NULL || !relation_is_single_table(relid))
		return;
	copy = palloc(sizeof(FormerCopy));
	*copy = (FormerCopy) {replicated_table_by_relid(relid)->table_id, relid};
	listed = lappend(listed, copy);
}

List *
former_tables_list(void)
{
	listed = NIL;
	replicated_tables_visit(list_table);
	return listed;
}

void
former_tables_remember(const List *tables)
{
	const FormerMember *earlier = former_member_get();
	FormerMember record;
	ListCell   *cell;

	/* A repeated call finds no marked tables, and keeps those of the first. */
	if (tables == NIL || earlier == NULL)
		return;
	record = *earlier;
	record.copies = NIL;
	foreach(cell, tables)
	{
		FormerCopy *copy = lfirst(cell);

		if (get_rel_name(copy->relid) == NULL)
			continue;
		copy->name_hash = hash_name(copy->relid);
		record.copies = lappend(record.copies, copy);
	}
	LWLockAcquire(QuorumShmem->log_state_lock, LW_EXCLUSIVE);
	former_member_write(&record);
	LWLockRelease(QuorumShmem->log_state_lock);
}

Oid
former_table_by_id(uint64 table_id)
{
	const FormerMember *record = former_member_get();
	ListCell   *cell;

	foreach(cell, record != NULL && record->is_rejoining ? record->copies : NIL)
	{
		FormerCopy	copy = *(FormerCopy *) lfirst(cell);

		if (copy.table_id == table_id)
			return get_rel_name(copy.relid) != NULL && hash_name(copy.relid) == copy.name_hash ? copy.relid : InvalidOid;
	}
	return InvalidOid;
}
