/*
 * staleness.c
 *	  See staleness.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/run_sql.h"
#include "ipc/reads/recent_index.h"
#include "ipc/reads/staleness.h"

static int	bound_ms = 0;		/* of the current statement */
static bool has_skipped_barrier = false;	/* the last one that this session came to */
static LocalTransactionId strict_transaction = InvalidLocalTransactionId;

pg_attribute_hot void
staleness_begin_statement(void)
{
	bound_ms = MyBackendType == B_BACKEND ? quorum_max_staleness_ms : 0;
}

pg_attribute_hot bool
staleness_is_acceptable(uint64 *read_index)
{
	has_skipped_barrier = false;
	if (bound_ms == 0 || sql_is_running() || shmem_node_is_out())
		return false;

	/* The transaction may have written before the setting was turned on. */
	if (strict_transaction == LOCAL_XID(MyProc) || TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return false;
	if (IsolationIsSerializable() || (IsolationUsesXactSnapshot() && !XactReadOnly))
		return false;
	has_skipped_barrier = recent_index_is_applied(bound_ms, read_index);
	return has_skipped_barrier;
}

static bool
needs_current_rows(const PlannedStmt *plan)
{
	ListCell   *cell;

	if (plan->commandType == CMD_UTILITY)
		return IsA(plan->utilityStmt, LockStmt) || GetCommandLogLevel(plan->utilityStmt) != LOGSTMT_ALL;
	if (plan->commandType != CMD_SELECT || plan->hasModifyingCTE || plan->rowMarks != NIL)
		return true;
	foreach(cell, plan->relationOids)
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_RELATION &&
			get_rel_namespace(lfirst_oid(cell)) == get_namespace_oid("quorum", true))
			return true;
	return false;
}

pg_attribute_hot bool
staleness_ends_at(const PlannedStmt *plan)
{
	bool		had_skipped = has_skipped_barrier;

	if (bound_ms == 0 || sql_is_running() || !needs_current_rows(plan))
		return false;
	strict_transaction = LOCAL_XID(MyProc);
	has_skipped_barrier = false;
	return had_skipped;
}
