/*
 * holds_view.c
 *	  The function beneath quorum.log_holds, and what quorumctl asks about a node's identity and log.
 *
 * Runs in client backends, and never waits.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "utils/tuplestore.h"

#include "api/views/view_row.h"
#include "base/catalog/lineage.h"
#include "base/node/log_holds.h"
#include "base/util/compat.h"
#include "ipc/proposals/turn.h"
#include "log/entries/chosen_log.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_node_log_holds);
PG_FUNCTION_INFO_V1(quorum_log_lineage);
PG_FUNCTION_INFO_V1(quorum_node_identity);

Datum
quorum_node_log_holds(PG_FUNCTION_ARGS)
{
	static const char *const state_names[] = {
		[HOLD_ACTIVE] = "active", [HOLD_EXPIRED] = "expired", [HOLD_TOO_LARGE] = "too large"
	};
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	PublishedHolds published;

	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	log_holds_get(&published);
	for (int i = 0; shmem_node_id() != 0 && i < published.holds.count; i++)
	{
		const LogHold *hold = &published.holds.items[i];
		RowBuilder	row = {0};

		put_foreign_text(&row, hold->node_name);
		put_text(&row, state_names[hold->state]);
		put(&row, BoolGetDatum(!hold->awaits_clone));
		put_uint64(&row, hold->from_index);
		put_time(&row, hold->expires_at);
		put_uint64(&row, published.retained_bytes[i]);
		tuplestore_putvalues(result->setResult, result->setDesc, row.values, row.nulls);
	}
	return (Datum) 0;
}

Datum
quorum_log_lineage(PG_FUNCTION_ARGS)
{
	RowBuilder	row = {0};
	Lineage		lineage;

	if (QuorumShmem == NULL || !lineage_of_node(&lineage))
		PG_RETURN_NULL();
	put(&row, Int64GetDatum(lineage.cluster_id));
	put(&row, Int64GetDatum(lineage.branch));
	put_uint64(&row, turn_index_of_position((uint64) PG_GETARG_INT64(0)));
	put_uint64(&row, chosen_log_first_held());
	put_uint64(&row, turn_chosen_index());
	put_uint64(&row, lineage.node_id);
	PG_RETURN_DATUM(row_datum(fcinfo, &row));
}

/* Unlike the lineage, this is also known on a witness, and before the journal is open. */
Datum
quorum_node_identity(PG_FUNCTION_ARGS)
{
	RowBuilder	row = {0};
	NodeIdentity identity;

	if (QuorumShmem == NULL)
		PG_RETURN_NULL();
	shmem_get_identity(&identity);
	if (identity.node_id == 0)
		PG_RETURN_NULL();
	put(&row, Int64GetDatum((int64) identity.cluster_id));
	put(&row, BoolGetDatum(identity.is_witness));
	PG_RETURN_DATUM(row_datum(fcinfo, &row));
}
