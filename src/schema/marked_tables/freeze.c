/*
 * freeze.c
 *	  Keeps the record of a suspension in step with what clients commit; see the header.
 *
 * Only the catalogs at COMMIT count.  So it does not matter which statements have moved a name or
 * removed a trigger, or which were rolled back.
 *
 * Locks: those of base/catalog/suspended_tables.c.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "miscadmin.h"
#include "tcop/utility.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/node/config.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "base/util/run_sql.h"
#include "schema/marked_tables/freeze.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/checks/catalog_rows.h"

static bool has_run_ddl = false;	/* this transaction */

/* The tables that a statement may give other keys or values without firing their trigger. */
static List *
tables_changed_silently(Node *statement)
{
	Oid			relid;

	/* The rows of a subscription fire no statement trigger, and nothing would show that it has existed. */
	if ((IsA(statement, DropSubscriptionStmt) || IsA(statement, AlterSubscriptionStmt)) && any_relation_is_suspended())
		return internal_query_oids("SELECT srrelid FROM pg_subscription_rel");
	if (!IsA(statement, AlterTableStmt) || quorum_ddl != DDL_LOCAL)
		return NIL;
	relid = RangeVarGetRelid(((AlterTableStmt *) statement)->relation, NoLock, true);
	return relation_is_suspended(relid) && owns_table(GetUserId(), relid) ? list_make1_oid(relid) : NIL;
}

void
freeze_utility(UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;
	bool		is_ddl = MyBackendType == B_BACKEND && IsTransactionState() && !sql_is_running() &&
		GetCommandLogLevel(statement) == LOGSTMT_DDL;
	ListCell   *cell;

	/* Rule 5.  The statement has not locked the table yet, so readers go on meanwhile. */
	foreach(cell, is_ddl && !XactReadOnly ? tables_changed_silently(statement) : NIL)
		suspended_table_note_keys(lfirst_oid(cell));
	utility_goes_on(call);
	has_run_ddl |= is_ddl;
	transaction_is_upgrade |= is_ddl && quorum_ddl == DDL_LOCAL;
}

static void
update_record(void)
{
	CatalogBracket bracket;

	/*
	 * A migration may have written only local tables, such as its own history.  A write of other, marked
	 * tables does not count: it would wait for its commit with the record locked, which apply may need.
	 */
	if (transaction_is_upgrade || (quorum_ddl == DDL_LOCAL && capture_is_empty()))
		suspended_tables_note_upgrade();	/* rule 2 */
	if (!has_run_ddl)
		return;
	catalog_bracket_open(&bracket); /* the triggers are this node's own */
	PushActiveSnapshot(GetTransactionSnapshot());	/* a write of a catalog needs one, and COMMIT has none */
	suspended_tables_follow_catalog();	/* rule 1 */
	PopActiveSnapshot();
	catalog_bracket_close(&bracket);
}

pg_attribute_hot void
freeze_xact(XactEvent event)
{
	if ((has_run_ddl || transaction_is_upgrade || quorum_ddl == DDL_LOCAL) && MyBackendType == B_BACKEND &&
		(event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE) &&
		TransactionIdIsValid(GetTopTransactionIdIfAny()) && !XactReadOnly && any_relation_is_suspended())
		update_record();
	has_run_ddl = transaction_is_upgrade = false;
}
