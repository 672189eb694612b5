/*
 * join_adoption.c
 *	  What an adoption means for a joining node; see the header.
 *
 * join_check.c begins with a copy if the node lacks a replicated database.  These are the cases that
 * it cannot see: the database is no longer replicated, was adopted twice, or is adopted right now.
 * Safety does not rest on either, because a node that reaches the entry of an adoption stops.
 *
 * A leader that got its own tables by a logical copy knows of no adoption, but neither does it have
 * the log from before that copy.
 */
#include "postgres.h"

#include "api/cluster/join_adoption.h"
#include "api/cluster/physical_copy.h"
#include "base/catalog/adoption_state.h"

static uint64
ask_number(PeerConnection *leader, const char *query)
{
	PeerResult *answer = peer_query(leader, query, 0, NULL);

	return answer->row_count == 1 && answer->rows[0][0] != NULL ? strtou64(answer->rows[0][0], NULL, 10) : 0;
}

uint64
adoption_index_of(PeerConnection *leader)
{
	if (ask_number(leader, "SELECT pg_catalog.to_regclass('quorum.adoption')::pg_catalog.oid") == 0)
		return 0;
	return ask_number(leader, "SELECT after_index FROM quorum.adoption");
}

void
copy_past_adoption(PeerConnection *leader, uint64 adoption_index, RowsToKeep *rows)
{
	/*
	 * For a moment after the adoption's commit, the position is still before its chunks.  A copy from
	 * that moment has the index that the same transaction wrote.
	 */
	if (adoption_get_index() == adoption_index)
		return;
	if (adoption_index != 0 && rows->index <= adoption_index && physical_copy_position() <= adoption_index)
		rows->index = ask_number(leader, "SELECT greatest(applied_index, (SELECT pg_catalog.max(log_index)"
								 " FROM quorum.position_ring)) FROM quorum.position");
}

void
refuse_new_adoption(PeerConnection *leader, uint64 adoption_index)
{
	if (adoption_index_of(leader) != adoption_index)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("the cluster adopted its database while this node was being admitted"),
				 errhint("Call quorum.join_cluster() again.")));
}
