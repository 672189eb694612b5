/*
 * replan.c
 *	  See replan.h.
 *
 * The rule: a plan is kept only if no worker has applied a catalog change since this backend last
 * accepted invalidations before the statement was analyzed.
 *
 * Why it holds: a worker sends its invalidation messages, then counts the change, and only then
 * reports the entry as applied (position.c).  So a statement that waited for the entry sees the
 * count.  known_changes is read before a point where the backend accepts invalidations (the start
 * of the next transaction, or a call here), so every later analysis knows at least those changes.
 * DDL that a session of this node commits needs no count: its invalidations are sent before it is
 * acknowledged, as on any server.
 *
 * The count does not say what changed.  Planning once too often costs little; it happens at most
 * once per session and migration.
 */
#include "postgres.h"

#include "commands/defrem.h"
#include "commands/prepare.h"
#include "executor/executor.h"
#include "parser/analyze.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/inval.h"

#include "base/util/compat.h"
#include "base/util/compat_query.h"
#include "ipc/reads/read_round.h"
#include "transaction/reads/replan.h"

static uint64 known_changes = 0;
static uint64 changes_before_wait = 0;
static const UtilityCall *enclosing_utility = NULL;

pg_attribute_hot void
replan_at_transaction_end(void)
{
	known_changes = read_round_catalog_changes();
}

const UtilityCall *
replan_set_utility(const UtilityCall *call)
{
	const UtilityCall *previous = enclosing_utility;

	enclosing_utility = call;
	return previous;
}

pg_attribute_hot void
replan_note_wait(void)
{
	changes_before_wait = read_round_catalog_changes();
}

pg_attribute_hot bool
replan_is_needed(void)
{
	return read_round_catalog_changes() != known_changes;
}

pg_noreturn static void
report_changed_definitions(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access due to concurrent schema change"),
			 errdetail("This node applied a schema change after the statement was planned."),
			 errhint("Retry the transaction.")));
}

/* ---- finding the statement again ---- */

static bool
is_clients_text(const char *text)
{
	return text != NULL && debug_query_string != NULL && strcmp(text, debug_query_string) == 0;
}

/* NULL if no statement begins there: a query that a rule put in has no location. */
static RawStmt *
parse_statement_at(const char *text, int location)
{
	List	   *statements = pg_parse_query(text);
	ListCell   *cell;

	foreach(cell, statements)
		if (list_length(statements) == 1 || lfirst_node(RawStmt, cell)->stmt_location == location)
			return lfirst_node(RawStmt, cell);
	return NULL;
}

/* The query inside a utility statement.  NULL if its text does not contain one. */
static Node *
inner_query(Node *statement)
{
	if (statement == NULL)
		return NULL;
	switch (nodeTag(statement))
	{
		case T_ExplainStmt:
			return inner_query(((ExplainStmt *) statement)->query);
		case T_DeclareCursorStmt:
			return inner_query(((DeclareCursorStmt *) statement)->query);
		case T_CopyStmt:
			return inner_query(((CopyStmt *) statement)->query);
		case T_CreateTableAsStmt:
			/* A materialized view stores the query as it was first analyzed. */
			if (((CreateTableAsStmt *) statement)->objtype == OBJECT_MATVIEW)
				return NULL;
			return inner_query(((CreateTableAsStmt *) statement)->query);
		case T_RefreshMatViewStmt:
			return NULL;
		case T_SelectStmt:
			for (SelectStmt *select = (SelectStmt *) statement; select != NULL; select = select->larg)
				select->intoClause = NULL;
			return statement;
		default:
			return statement;
	}
}

static RawStmt *
source_in_utility(const QueryDesc *query)
{
	RawStmt    *source;

	if (!is_clients_text(enclosing_utility->query))
		return NULL;
	source = parse_statement_at(enclosing_utility->query, enclosing_utility->statement->stmt_location);
	if (source == NULL || (source->stmt = inner_query(source->stmt)) == NULL)
		return NULL;
	if (IsA(source->stmt, ExecuteStmt))
	{
		CachedPlanSource *prepared = FetchPreparedStatement(((ExecuteStmt *) source->stmt)->name, true)->plansource;

		return strcmp(query->sourceText, prepared->query_string) == 0 ? copyObject(prepared->raw_parse_tree) : NULL;
	}
	return is_clients_text(query->sourceText) ? source : NULL;
}

/*
 * What the client wrote.  NULL for a query that comes from elsewhere: a background worker, or a
 * function that runs while a statement is planned.  Their texts may name variables that are unknown here.
 */
static RawStmt *
source_of(const QueryDesc *query)
{
	RawStmt    *source;

	if (query->sourceText == NULL || ActivePortal == NULL)
		return NULL;
	if (enclosing_utility != NULL)
		return source_in_utility(query);
	if (!is_clients_text(query->sourceText))
		return NULL;
	source = parse_statement_at(query->sourceText, query->plannedstmt->stmt_location);
	if (source == NULL)
		report_changed_definitions();
	return source;
}

bool
replan_is_plain_select(const QueryDesc *query)
{
	RawStmt    *source = enclosing_utility == NULL ? source_of(query) : NULL;

	return source != NULL && IsA(source->stmt, SelectStmt);
}

/* ---- planning it again ---- */

static Oid *
parameter_types(ParamListInfo parameters, int *count)
{
	Oid		   *types;

	*count = parameters != NULL ? parameters->numParams : 0;
	types = palloc0((*count + 1) * sizeof(Oid));
	for (int i = 0; i < *count; i++)
		types[i] = parameters->params[i].ptype;
	return types;
}

/* The portal was set up for the old plan; the new one must fit it. */
static void
check_same_shape(const PlannedStmt *before, const PlannedStmt *now, Portal portal)
{
	if (before->commandType != now->commandType || before->hasModifyingCTE != now->hasModifyingCTE)
		report_changed_definitions();

	/* The columns of a plain SELECT are only looked at after the executor has started. */
	if (portal == NULL || (portal->cplan == NULL && portal->strategy == PORTAL_ONE_SELECT) ||
		equalTupleDescs(ExecCleanTypeFromTL(before->planTree->targetlist), ExecCleanTypeFromTL(now->planTree->targetlist)))
		return;
	if (portal->cplan == NULL)
		report_changed_definitions();
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cached plan must not change result type")));
}

PlannedStmt *
replan_query(const QueryDesc *query)
{
	uint64		changes = read_round_catalog_changes();
	RawStmt    *source = source_of(query);
	Portal		portal = NULL;	/* if the query is one of its statements */
	int			position = 0;
	int			options = CURSOR_OPT_PARALLEL_OK;
	int			parameter_count;
	Oid		   *types;
	List	   *queries;
	PlannedStmt *plan;

	AcceptInvalidationMessages();
	if (source == NULL)
	{
		/* Such a query was planned just before its wait, so only changes since then matter. */
		if (changes != changes_before_wait)
			report_changed_definitions();
		return query->plannedstmt;
	}
	if (list_member_ptr(ActivePortal->stmts, query->plannedstmt))
	{
		portal = ActivePortal;
		while (list_nth(portal->stmts, position) != query->plannedstmt)
			position++;
		if ((portal->cursorOptions & CURSOR_OPT_FAST_PLAN) != 0)	/* DECLARE */
			options = portal->cursorOptions;
	}

	/* Rules make several queries of one statement.  Each is replaced when its turn comes. */
	types = parameter_types(query->params, &parameter_count);
	queries = pg_analyze_and_rewrite_fixedparams(source, query->sourceText, types, parameter_count, query->queryEnv);
	if (list_length(queries) != (portal != NULL ? list_length(portal->stmts) : 1) ||
		list_nth_node(Query, queries, position)->commandType == CMD_UTILITY)
		report_changed_definitions();
	plan = plan_query(list_nth_node(Query, queries, position), query->sourceText, options, query->params);
	check_same_shape(query->plannedstmt, plan, portal);
	if (position == list_length(queries) - 1)
		known_changes = changes;
	return plan;
}

/* DO and COPY resolve their names when they run.  CALL has done so already. */
void
replan_utility(UtilityCall *call)
{
	uint64		changes = read_round_catalog_changes();

	AcceptInvalidationMessages();
	if (IsA(call->statement->utilityStmt, CallStmt) && ActivePortal != NULL && is_clients_text(call->query))
	{
		RawStmt    *source = parse_statement_at(call->query, call->statement->stmt_location);
		int			parameter_count;
		Oid		   *types = parameter_types(call->parameters, &parameter_count);
		TupleDesc	before = ActivePortal->tupDesc;
		TupleDesc	now;

		if (source == NULL)
			report_changed_definitions();
		call->statement = copyObject(call->statement);
		call->statement->utilityStmt =
			parse_analyze_fixedparams(source, call->query, types, parameter_count, call->environment)->utilityStmt;
		now = CallStmtResultDesc((CallStmt *) call->statement->utilityStmt);
		if (before != NULL ? now == NULL || !equalTupleDescs(before, now) : now != NULL)
			report_changed_definitions();
	}
	known_changes = changes;
}
