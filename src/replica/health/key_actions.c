/*
 * key_actions.c
 *	  See key_actions.h.
 *
 * A pass goes through the notes in order.  Each has a transaction of its own, which also deletes it.  The
 * action is the foreign key's own trigger function, called as if the row had just been deleted or updated.
 * For NO ACTION and RESTRICT it raises an error if there are orphans.  Any error leads to a search for them
 * (orphans.h).  A few passes try again, since the action of another foreign key may have to come first.
 *
 * Invariants
 *	 1. No row is deleted unless its key is missing in a snapshot that also has the row.  The transaction
 *		is REPEATABLE READ, in which the server's actions fail with 40001 at a newer row.
 *	 2. The action, and the triggers that it fires, run as the owner of the referencing table, in a
 *		security-restricted operation.  Nothing is deferred to the commit.
 *
 * Locks: ROW SHARE on the marked table, and those of the action.  No wait exceeds LOCK_TIMEOUT.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/array.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/attempt.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "base/util/owner_privileges.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"
#include "base/util/wait.h"
#include "base/util/worker_step.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "replica/health/key_actions.h"
#include "replica/health/orphans.h"
#include "tables/definitions/table_definition.h"
#include "tables/rows/removed_keys.h"

#define PASS_INTERVAL_MS 1000
#define SLICE_MS 50
#define LOCK_TIMEOUT "100ms"
#define LONGEST_ACTION_MS 60000
#define MAX_FAILURES 5
#define BLOCKED_REPORT_MS 10000

/* A row of quorum.removed_key.  The keys are array literals. */
typedef struct Note
{
	const char *lsn;
	Oid			relid;
	const char *name;
	const char *horizon;
	int			failures;
	const char *old_key;
	const char *new_key;
	const char *running;

	/* Its foreign key. */
	Relation	marked;
	Oid			marked_relid;
	Oid			constraint;
	int			count;
	AttrNumber	from[INDEX_MAX_KEYS];
	AttrNumber	to[INDEX_MAX_KEYS];
	Oid			from_operators[INDEX_MAX_KEYS];
	Oid			to_operators[INDEX_MAX_KEYS];
} Note;

static Note note;

/* The pass in progress. */
static char passed_lsn[32] = "0/0";
static List *blocked_tables = NIL;	/* in TopMemoryContext; their notes must wait for an earlier one */
static Deadline blocked_report = 0;
static long due_ms = LONG_MAX;

/* The last of the later notes that continue the history of this note's row, or the note itself. */
static const char fate_query[] =
	"WITH RECURSIVE chain AS (SELECT * FROM quorum.removed_key WHERE lsn = $1::pg_lsn"
	" UNION ALL SELECT n.* FROM chain AS c, LATERAL (SELECT * FROM quorum.removed_key"
	"  WHERE old_key = coalesce(c.new_key, c.old_key) AND lsn > c.lsn"
	"  AND (relation, constraint_name) = (c.relation, c.constraint_name) ORDER BY lsn + 0 LIMIT 1) AS n)"
	" SELECT coalesce(new_key, old_key), new_key IS NULL, lsn FROM chain ORDER BY lsn DESC LIMIT 1";

/* ---- keys ---- */

/* Returns a row of the marked table that is null outside the key.  Its types may have users' checks. */
static TupleTableSlot *
row_with_key(const char *key)
{
	TupleDesc	descriptor = CreateTupleDescCopy(RelationGetDescr(note.marked));
	TupleTableSlot *row = ExecStoreAllNullTuple(MakeSingleTupleTableSlot(descriptor, &TTSOpsVirtual));
	OwnerPrivileges saved;
	Datum	   *texts;
	bool	   *nulls;
	int			count;

	deconstruct_array(DatumGetArrayTypeP(OidInputFunctionCall(F_ARRAY_IN, unconstify(char *, key), TEXTOID, -1)),
					  TEXTOID, -1, false, TYPALIGN_INT, &texts, &nulls, &count);
	if (count != note.count)
		ereport(ERROR, (errcode(ERRCODE_DATATYPE_MISMATCH), errmsg("the foreign key has other columns now")));
	owner_privileges_assume(&saved, note.marked->rd_rel->relowner);
	for (int i = 0; i < count; i++)
	{
		Oid			input;
		Oid			parameter;

		getTypeInputInfo(getBaseType(TupleDescAttr(descriptor, note.to[i] - 1)->atttypid), &input, &parameter);
		row->tts_isnull[note.to[i] - 1] = nulls[i];
		if (!nulls[i])
			row->tts_values[note.to[i] - 1] = OidInputFunctionCall(input, TextDatumGetCString(texts[i]), parameter, -1);
	}
	owner_privileges_restore(&saved);
	return row;
}

/* Returns the SQL for one column of the key. */
static const char *
add_parameter(SqlOptions *options, TupleTableSlot *row, int i)
{
	int			place = options->parameters.count;

	if (row->tts_isnull[note.to[i] - 1])
		return "NULL";
	unconstify(Oid *, options->parameters.types)[place] = get_atttype(note.marked_relid, note.to[i]);
	unconstify(Datum *, options->parameters.values)[place] = row->tts_values[note.to[i] - 1];
	return psprintf("$%d", ++options->parameters.count);
}

/*
 * Counts the table's rows that have the key, by the foreign key's own operators.  With new_key, it takes
 * only those that were last written before the note, and updates them.
 */
static uint64
run_on_key(Oid relid, TupleTableSlot *key, TupleTableSlot *new_key)
{
	Oid			types[2 * INDEX_MAX_KEYS];
	Datum		values[2 * INDEX_MAX_KEYS];
	SqlOptions	options = {new_key != NULL ? SQL_FIRES_TRIGGERS : 0, .parameters = {0, types, values}};
	const AttrNumber *columns = relid == note.relid ? note.from : note.to;
	const Oid  *operators = relid == note.relid ? note.from_operators : note.to_operators;
	StringInfoData query;

	initStringInfo(&query);
	appendStringInfo(&query, "%s %s %s", new_key != NULL ? "UPDATE" : "SELECT FROM",
					 get_rel_relkind(relid) == RELKIND_RELATION ? "ONLY" : "", qualified_name_of(relid));
	for (int i = 0; new_key != NULL && i < note.count; i++)
		appendStringInfo(&query, "%s %s = %s", i == 0 ? " SET" : ",",
						 quote_identifier(get_attname(relid, columns[i], false)), add_parameter(&options, new_key, i));
	for (int i = 0; i < note.count; i++)
	{
		Form_pg_attribute column = TupleDescAttr(key->tts_tupleDescriptor, note.to[i] - 1);
		const char *value = add_parameter(&options, key, i);

		if (OidIsValid(column->attcollation))
			value = psprintf("(%s COLLATE %s)", value, generate_collation_name(column->attcollation));
		appendStringInfoString(&query, i == 0 ? " WHERE " : " AND ");
		generate_operator_clause(&query, value, column->atttypid, operators[i],
								 quote_identifier(get_attname(relid, columns[i], false)), get_atttype(relid, columns[i]));
	}

	/* The ages are compared unsigned, because that of a long frozen row can be negative. */
	if (new_key != NULL)
		appendStringInfo(&query, " AND pg_catalog.oidgt(pg_catalog.age(xmin), pg_catalog.age('%s'::pg_catalog.xid))"
						 " AND NOT xmin OPERATOR(pg_catalog.=) ANY ('%s'::pg_catalog.xid[])", note.horizon, note.running);
	return sql_execute(query.data, options).processed;
}

static bool
key_exists(TupleTableSlot *key)
{
	return run_on_key(note.marked_relid, key, NULL) > 0;
}

/* ---- one note ---- */

static void
set_local(const char *name, const char *value)
{
	(void) set_config_option(name, value, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
}

static Trigger *
find_trigger(bool for_update)
{
	TriggerDesc *triggers = CopyTriggerDesc(note.marked->trigdesc);

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		if (triggers->triggers[i].tgconstraint == note.constraint && is_key_action(triggers->triggers[i].tgfoid) &&
			(TRIGGER_FOR_UPDATE(triggers->triggers[i].tgtype) != 0) == for_update)
			return &triggers->triggers[i];
	elog(ERROR, "foreign key %u has no trigger for its action", note.constraint);
}

/*
 * ON UPDATE CASCADE, when another row has the old key.  A row that was written since the change may be
 * a new reference to that row, or an old reference whose other columns were updated.
 */
static void
move_older_references(TupleTableSlot *old_row, TupleTableSlot *new_row)
{
	uint64		left;

	(void) run_on_key(note.relid, old_row, new_row);
	if ((left = run_on_key(note.relid, old_row, NULL)) > 0)
		ereport(WARNING,
				(errmsg("foreign key \"%s\" may reference the wrong row", note.name),
				 errdetail("Another node changed key %s to %s, and the old key is in use again. Rows of %s that were "
						   "written since then keep the old key: " UINT64_FORMAT ".",
						   note.old_key, note.new_key, qualified_name_of(note.relid), left),
				 errhint("Check which row they are meant to reference.")));
}

/* new_row is NULL for a deletion.  is_reused: another row has the old key now. */
static void
run_action(TupleTableSlot *old_row, TupleTableSlot *new_row, bool is_reused)
{
	TriggerData data = {
		.type = T_TriggerData, .tg_relation = note.marked, .tg_trigger = find_trigger(new_row != NULL),
		.tg_event = TRIGGER_EVENT_ROW | (new_row != NULL ? TRIGGER_EVENT_UPDATE : TRIGGER_EVENT_DELETE),
		.tg_trigslot = old_row, .tg_newslot = new_row
	};
	EState	   *estate = CreateExecutorState();
	OwnerPrivileges saved;
	FmgrInfo	function;
	LOCAL_FCINFO(call, 0);

	run_sql("SET CONSTRAINTS ALL IMMEDIATE");
	owner_privileges_assume(&saved, owner_of_relation(note.relid));
	SetUserIdAndSecContext(GetUserId(), SECURITY_LOCAL_USERID_CHANGE | SECURITY_RESTRICTED_OPERATION | SECURITY_NOFORCE_RLS);
	XactReadOnly = false;
	set_local("search_path", "\"$user\", public");
	set_local("row_security", "on");
	if (is_reused)
		move_older_references(old_row, new_row);
	else
	{
		fmgr_info(data.tg_trigger->tgfoid, &function);
		InitFunctionCallInfoData(*call, &function, 0, InvalidOid, (Node *) &data, NULL);
		AfterTriggerBeginQuery();
		(void) FunctionCallInvoke(call);
		AfterTriggerEndQuery(estate);
	}
	ExecCloseResultRelations(estate);
	ExecResetTupleTable(estate->es_tupleTable, false);
	FreeExecutorState(estate);
	owner_privileges_restore(&saved);
}

static void
act(void)
{
	SqlResult	fate = sql_execute(fate_query, (SqlOptions) {.parameters = {TEXT_PARAMETER(note.lsn)}});
	TupleTableSlot *old_row = row_with_key(note.old_key);
	TupleTableSlot *last_row = row_with_key(sql_text(&fate, 0, 0));
	bool		ends_deleted = sql_text(&fate, 0, 1)[0] == 't';
	bool		is_reused = key_exists(old_row);

	if (note.new_key == NULL)
	{
		/* A later note proves that the key has existed again, and decides about the rows. */
		if (!is_reused && strcmp(sql_text(&fate, 0, 2), note.lsn) == 0)
			run_action(old_row, NULL, false);
	}
	else if (find_trigger(true)->tgfoid != F_RI_FKEY_CASCADE_UPD)
	{
		if (!is_reused)
			run_action(old_row, row_with_key(note.new_key), false);
	}

	/* The references follow their row to its latest key, even if another row has taken the old one. */
	else if (!ends_deleted || key_exists(last_row))
	{
		if (strcmp(sql_text(&fate, 0, 0), note.old_key) != 0)
			run_action(old_row, last_row, is_reused);
	}
	else if (!is_reused)
		run_action(old_row, NULL, false);
}

/* Returns false if the foreign key is gone, or no longer local. */
static bool
lock_foreign_key(void)
{
	HeapTuple	tuple;

	LockRelationOid(note.relid, RowExclusiveLock);
	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(get_relation_constraint_oid(note.relid, note.name, true)));
	if (tuple == NULL || ((Form_pg_constraint) GETSTRUCT(tuple))->contype != CONSTRAINT_FOREIGN ||
		replicated_table_by_relid(note.relid) != NULL)
		return false;
	(void) find_all_inheritors(note.relid, RowExclusiveLock, NULL);
	note.constraint = ((Form_pg_constraint) GETSTRUCT(tuple))->oid;
	note.marked_relid = ((Form_pg_constraint) GETSTRUCT(tuple))->confrelid;
	note.marked = table_open(note.marked_relid, RowShareLock);
	DeconstructFkConstraintRow(tuple, &note.count, note.from, note.to, note.from_operators, note.to_operators,
							   NULL, NULL, NULL);
	return true;
}

static void
delete_note(void)
{
	(void) sql_execute("DELETE FROM quorum.removed_key WHERE lsn = $1::pg_lsn",
					   (SqlOptions) {.parameters = {TEXT_PARAMETER(note.lsn)}});
}

static void
handle_note(void)
{
	bool		has_key;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	Assert(IsolationUsesXactSnapshot());
	set_local("lock_timeout", LOCK_TIMEOUT);
	set_local("synchronous_commit", "off"); /* a crash brings the note back too */

	/* The snapshot follows the locks, or a table that was rewritten in between would look empty. */
	has_key = lock_foreign_key();
	PushActiveSnapshot(GetTransactionSnapshot());
	if (has_key)
	{
		const ReplicatedTable *table = replicated_table_by_relid(note.marked_relid);

		if (table != NULL && (table->state != REPLICATED_TABLE_ACTIVE || table->quarantined_index != 0))
			ereport(ERROR, (errcode(ERRCODE_LOCK_NOT_AVAILABLE), errmsg("the referenced table is incomplete")));
		if (note.old_key != NULL)
			act();
		else
			orphans_schedule(note.marked_relid);
		table_close(note.marked, NoLock);
	}
	delete_note();
	worker_commit_transaction();
	LockReleaseAll(USER_LOCKMETHOD, true);
}

static void
handle_failure(const ErrorData *error, bool is_too_long)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

	if (error_is_transient(error->sqlerrcode) && !is_too_long)
	{
		blocked_tables = lappend_oid(blocked_tables, note.relid);
		if (interval_is_due(&blocked_report, BLOCKED_REPORT_MS))
			orphans_schedule(note.marked_relid);
		MemoryContextSwitchTo(context);
		return;
	}
	if (note.failures == 0)
		orphans_schedule(note.marked_relid);
	worker_begin_transaction();
	if (note.failures + 1 < MAX_FAILURES && !is_too_long)
		(void) sql_execute("UPDATE quorum.removed_key SET failures = failures + 1 WHERE lsn = $1::pg_lsn",
						   (SqlOptions) {.parameters = {TEXT_PARAMETER(note.lsn)}});
	else
	{
		ereport(LOG,
				(errcode(error->sqlerrcode),
				 errmsg("foreign key \"%s\" is left with orphaned rows", note.name),
				 errdetail_internal("%s", error->message)));
		delete_note();
	}
	worker_commit_transaction();
	MemoryContextSwitchTo(context);
}

/* ---- all notes ---- */

/*
 * A node that catches up must first see whether a key comes back.  But if apply has stopped, the orphans
 * may be what it has stopped for.
 */
static bool
has_caught_up(void)
{
	static uint64 awaited = 0;
	KnownNode  *nodes = palloc(QUORUM_MAX_MEMBERS * sizeof(KnownNode));
	int			count = known_nodes_get(nodes);	/* this node comes first */
	uint64		newest = turn_chosen_index();
	bool		has_leader = false;

	for (int i = 0; i < count; i++)
		if (nodes[i].report.role == NODE_LEADER && (i == 0 || known_node_is_fresh(&nodes[i])))
		{
			has_leader = true;
			newest = Max(newest, nodes[i].report.applied_index);
		}
	if (!has_leader)
	{
		awaited = 0;
		return false;
	}
	awaited = awaited != 0 ? Min(awaited, newest) : newest;
	if (turn_applied_index() < awaited && nodes[0].report.trouble != TROUBLE_NOT_APPLYING)
		return false;
	awaited = 0;
	return true;
}

/* Returns false at the end of the pass. */
static bool
read_next_note(void)
{
	MemoryContext context = CurrentMemoryContext;
	SqlResult	row = {0};

	worker_begin_transaction();
	MemoryContextSwitchTo(context);
	due_ms = OidIsValid(removed_keys_table()) && !database_is_replicated() ? PASS_INTERVAL_MS : LONG_MAX;
	if (due_ms != LONG_MAX)
		row = sql_execute("SELECT * FROM quorum.removed_key WHERE lsn > $1::pg_lsn ORDER BY lsn LIMIT 1",
						  (SqlOptions) {.parameters = {TEXT_PARAMETER(passed_lsn)}});
	worker_commit_transaction();
	MemoryContextSwitchTo(context);
	note = (Note) {sql_text(&row, 0, 0), (Oid) sql_number(&row, 0, 1), sql_text(&row, 0, 2), sql_text(&row, 0, 3),
	(int) sql_number(&row, 0, 4), sql_text(&row, 0, 5), sql_text(&row, 0, 6), sql_text(&row, 0, 7)};
	return row.row_count > 0;
}

void
key_actions_run(void)
{
	static Deadline next_pass = 0;
	Deadline	end = deadline_in_ms(SLICE_MS);
	bool		is_current = false;

	due_ms = Max(due_ms, PASS_INTERVAL_MS); /* also after an error */
	if (!turn_is_initialised() || !deadline_has_passed(next_pass))
		return;
	while (read_next_note() && (is_current || (is_current = has_caught_up())))
	{
		int64		started = monotonic_us();
		ErrorData  *error = list_member_oid(blocked_tables, note.relid) ? NULL : worker_try(handle_note, LONGEST_ACTION_MS);

		strlcpy(passed_lsn, note.lsn, sizeof(passed_lsn));
		if (error != NULL)
			handle_failure(error, ms_since(started) >= LONGEST_ACTION_MS);
		if (deadline_has_passed(end))
		{
			due_ms = 0;
			return;
		}
	}

	/* Orphans whose action only waits for a lock are reported if that lasts. */
	if (blocked_tables == NIL)
		blocked_report = deadline_in_ms(BLOCKED_REPORT_MS);
	list_free(blocked_tables);
	blocked_tables = NIL;
	strcpy(passed_lsn, "0/0");
	next_pass = deadline_in_ms(PASS_INTERVAL_MS / 2);
}

long
key_actions_due_ms(void)
{
	return due_ms;
}
