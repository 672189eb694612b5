/*
 * maintenance_scope.c
 *	  Marks a backend while it is at VACUUM FULL, CLUSTER, REPACK, REINDEX or CREATE INDEX.  Process: client backend.
 *
 * These hold strong locks for long, and would have to begin anew if the apply worker had them aborted; so they delay this node, visibly, and no other.
 *
 * Invariants
 *	 1. The mark is set before the statement takes its first lock, and stays until its last is gone: that is after the statement, at the end of its
 *		transaction.
 *	 2. In a transaction block, a function or a list of statements it ends with the statement: what follows could take as long as it likes.
 *		A pipeline shows only later whether a commit or another statement follows, so the mark also expires.
 *	 3. VACUUM FULL, and what is done CONCURRENTLY, commit within the statement and stay marked, until they have something for the log.
 *	 4. ALTER TABLE is marked from when its transaction has created a local key to a marked table.  Migration tools do that in a
 *		transaction block, so there too the mark expires, which leaves time for the next statement or the commit.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "nodes/parsenodes.h"
#include "storage/proc.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"

#include "base/catalog/instance.h"
#include "base/node/maintenance.h"
#include "base/util/compat.h"
#include "base/util/compat_query.h"
#include "base/util/hook_call.h"
#include "schema/common/ddl_effects.h"
#include "schema/indexes/maintenance_scope.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/effects/analyzed_tables.h"

/* From the end of a statement to its commit. */
#define COMMIT_MS 2000

static int	statement_depth = 0;
static bool is_marked = false;
static LocalTransactionId has_key_in = InvalidLocalTransactionId;

bool
is_vacuum_full(const VacuumStmt *statement)
{
	return statement->is_vacuumcmd && maintenance_has_option(statement->options, "full");
}

/*
 * After REPACK (CONCURRENTLY), older snapshots see an empty table.  The extension's tables tell which
 * log entries a snapshot contains, so that would give wrong answers.
 */
static void
check_repack(const RepackStmt *statement)
{
	const RangeVar *table = REPACKED_TABLE(statement);
	Oid			relid;

	if (table == NULL || !maintenance_has_option(statement->params, "concurrently"))
		return;
	relid = RangeVarGetRelid(table, NoLock, true);
	if (OidIsValid(relid) && in_quorum_database() && get_rel_namespace(relid) == get_namespace_oid("quorum", true))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot repack table \"%s\" of pg_quorum concurrently", table->relname),
				 errdetail("Running transactions would see an empty table."),
				 errhint("Leave out the option CONCURRENTLY.")));
}

static bool
is_maintenance(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_IndexStmt:
		case T_ReindexStmt:
		case T_RepackStmt:
			return true;
		case T_VacuumStmt:
			return is_vacuum_full((VacuumStmt *) statement);
		default:
			return false;
	}
}

static void
mark(bool on)
{
	if (!is_marked && !on)
		return;
	is_marked = on;
	maintenance_set(on);
}

void
maintenance_scope_end(void)
{
	mark(false);
}

void
maintenance_scope_note_key(void)
{
	if (statement_depth == 0 || ddl_effects_of_marked_table())
		return;
	has_key_in = LOCAL_XID(MyProc);
	mark(true);
}

void
maintenance_utility(UtilityCall *call)
{
	if (!is_maintenance(call->statement->utilityStmt) && !IsA(call->statement->utilityStmt, AlterTableStmt))
	{
		utility_goes_on(call);
		return;
	}
	if (IsA(call->statement->utilityStmt, RepackStmt))
		check_repack((RepackStmt *) call->statement->utilityStmt);
	if (is_maintenance(call->statement->utilityStmt) || has_key_in == LOCAL_XID(MyProc))
		mark(true);
	statement_depth++;
	PG_TRY();
	{
		utility_goes_on(call);
	}
	PG_FINALLY();
	{
		/* Also after an error, which a savepoint may survive. */
		if (--statement_depth == 0 && has_key_in != LOCAL_XID(MyProc) &&
			(call->context != PROCESS_UTILITY_TOPLEVEL || IsTransactionBlock()))
			mark(false);
		else if (statement_depth == 0 && is_marked)
			maintenance_expire_in(COMMIT_MS);
	}
	PG_END_TRY();
}

/* After the locks' release would be better still, but no callback is: whoever waits for them is about to get them. */
pg_attribute_hot void
maintenance_scope_xact(XactEvent event)
{
	if (event == XACT_EVENT_ABORT || (event == XACT_EVENT_COMMIT && statement_depth == 0))
		mark(false);
}
