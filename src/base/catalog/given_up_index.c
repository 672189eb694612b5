/*
 * given_up_index.c
 *	  Indexes of replicated tables that are not built on this node; see given_up_index.h.
 *
 * Locks: ACCESS SHARE on the table's other indexes.
 */
#include "postgres.h"

#include "access/attmap.h"
#include "access/genam.h"
#include "access/relation.h"
#include "catalog/index.h"
#include "nodes/execnodes.h"
#include "utils/rel.h"

#include "base/catalog/given_up_index.h"
#include "base/util/owner_rights.h"

bool
index_is_unbuilt(Relation index)
{
	return index_awaits_rebuild(index->rd_index) && !index->rd_index->indisexclusion &&
		(!index->rd_index->indisunique || !index_calls_functions_of_users(index));
}

static bool
has_same_definition(Relation index, Relation other, AttrMap *columns)
{
	return CompareIndexInfo(BuildIndexInfo(index), BuildIndexInfo(other), index->rd_indcollation,
							other->rd_indcollation, index->rd_opfamily, other->rd_opfamily,
							columns);
}

bool
index_is_replaced(Relation table, Relation index)
{
	AttrMap    *columns = make_attrmap(RelationGetNumberOfAttributes(table));
	bool		is_replaced = false;
	ListCell   *cell;

	/* Both indexes are on the same table, so each column maps to itself. */
	for (int i = 0; i < columns->maplen; i++)
		columns->attnums[i] = (AttrNumber) (i + 1);
	foreach(cell, RelationGetIndexList(table))
	{
		Relation	other = index_open(lfirst_oid(cell), AccessShareLock);

		is_replaced |= other->rd_index->indisvalid && has_same_definition(index, other, columns);
		index_close(other, NoLock);
	}
	free_attrmap(columns);
	return is_replaced;
}
