/*
 * two_phase_guard.c
 *	  See two_phase_guard.h.
 */
#include "postgres.h"

#include "access/twophase.h"
#include "miscadmin.h"
#include "utils/guc_tables.h"

#include "base/util/compat_settings.h"
#include "ipc/proposals/prepared_commits.h"
#include "transaction/prepared/two_phase_guard.h"

/* Set by quorumctl if the server has standbys that may not load this library. */
#define PLAIN_STANDBYS_SETTING "quorumctl.plain_standbys"

static int	configured;			/* max_prepared_transactions, before it was raised */

/* A reload compares the file's value with the variable, and would ask for a restart. */
static bool
check_setting(int *value, void **extra, GucSource source)
{
	if (*value == configured)
		*value = max_prepared_xacts;
	return true;
}

/* Programs read the setting to learn whether they may use two-phase commit. */
static const char *
show_setting(void)
{
	static char text[16];

	snprintf(text, sizeof(text), "%d", configured);
	return text;
}

/*
 * A standby needs as many places as its primary.  It has at least as many connections, so with this
 * library it gets them by the same rule.  Without it, it would stop replaying.
 */
void
two_phase_guard_init(void)
{
	struct config_int *setting = TYPED_SETTING(int, find_builtin_setting("max_prepared_transactions", PGC_INT));
	const char *plain_standbys = GetConfigOption(PLAIN_STANDBYS_SETTING, true, false);

	configured = max_prepared_xacts;
	if (plain_standbys != NULL && strcmp(plain_standbys, "on") == 0)
		return;
	max_prepared_xacts = Max(configured, MaxConnections);
	setting->check_hook = check_setting;
	setting->show_hook = show_setting;
}

void
two_phase_guard_check_room(void)
{
	if (max_prepared_xacts == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot commit replicated and local changes in one transaction on this server"),
				 errdetail("That needs prepared transactions, which would stop standbys that do not load pg_quorum."),
				 errhint("Load pg_quorum on all standbys. Then run ALTER SYSTEM RESET %s, and restart this server.",
						 PLAIN_STANDBYS_SETTING)));
}

void
two_phase_guard_utility(UtilityCall *call)
{
	const TransactionStmt *statement = (const TransactionStmt *) call->statement->utilityStmt;

	if (IsA(statement, TransactionStmt) && statement->gid != NULL && prepared_commit_name_is_reserved(statement->gid))
		ereport(ERROR,
				(errcode(ERRCODE_RESERVED_NAME),
				 errmsg("transaction identifier \"%s\" is reserved for pg_quorum", statement->gid),
				 errdetail("Only the cluster's decision may end such a prepared transaction."),
				 statement->kind == TRANS_STMT_PREPARE ? errhint("Choose another identifier.") :
				 errhint("If it does not end by itself, see quorum.problems.")));
	utility_goes_on(call);
}

/* The steps see PRE_PREPARE only for users' transactions.  The error is the server's own. */
pg_attribute_hot void
two_phase_guard_xact(XactEvent event)
{
	if (event == XACT_EVENT_PRE_PREPARE && configured == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("prepared transactions are disabled"),
				 errhint("Set max_prepared_transactions to a nonzero value.")));
}
