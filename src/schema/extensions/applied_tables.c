/*
 * applied_tables.c
 *	  Makes up for the triggers that apply does not fire; see the header.
 *
 * The tables are found by their locks.  That covers row changes, truncations, repairs and resyncs
 * alike, and does not depend on track_counts.  What takes ACCESS EXCLUSIVE instead needs no help:
 * it invalidates the relation, and cannot run beside pg_repack.
 *
 * Process: apply workers.  Locks: only those that the transaction holds.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/rel.h"
#include "utils/relcache.h"

#include "base/catalog/replicated_tables.h"
#include "base/node/workers.h"
#include "base/util/own_locks.h"
#include "schema/extensions/applied_tables.h"
#include "schema/extensions/extension_tables.h"
#include "schema/extensions/repack.h"

#define OWN_TRIGGERS 2			/* of each replicated table */

static void
note_table(Oid relid)
{
	Relation	relation = RelationIdGetRelation(relid);

	if (relation == NULL)
		return;					/* dropped by this transaction */
	if (relation->trigdesc != NULL && relation->trigdesc->numtriggers > OWN_TRIGGERS)
	{
		extension_table_note_applied(relation);
		repack_note_applied(relation);
	}
	RelationClose(relation);
}

pg_attribute_hot void
applied_tables_xact(XactEvent event)
{
	ListCell   *cell;

	if (event != XACT_EVENT_PRE_COMMIT || !am_apply_worker ||
		!TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return;
	foreach(cell, own_locks_list(RowExclusiveLock))
		if (replicated_table_by_relid(lfirst_oid(cell)) != NULL)
			note_table(lfirst_oid(cell));
}
