/*
 * sequence_bounds.c
 *	  Runs a change to the bounds of a sequence, whatever this node's position and share in it.
 *
 * An interleaved sequence has a MAXVALUE that its user never set (log/sequences/interleaving.h).  On all
 * nodes, that gives way to a narrower type or to the user's own increment.
 *
 * ALTER SEQUENCE fails if the current value lies outside the new bounds.  The origin has passed that
 * check, but other nodes have other values: they are ahead by the origin's reserve, they lag after
 * aborted transactions, and they get a setval() only at the end of its transaction.  So a replica
 * restarts the sequence in the same statement, and then returns to the value that is nearest to its
 * old one.  In single-primary mode the same entry then brings the origin's exact position.
 *
 * ALTER TABLE changes the sequence of an identity column by a subcommand, which also passes here.
 *
 * Process: client backend and apply worker.  Locks: SHARE ROW EXCLUSIVE on the sequence, as the statement takes.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/defrem.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "utils/lsyscache.h"

#include "base/node/log_format.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "log/sequences/interleaving.h"
#include "log/sequences/sequence_place.h"
#include "log/sequences/sequences.h"

static DefElem *
find_option(const AlterSeqStmt *statement, const char *name)
{
	ListCell   *cell;

	foreach(cell, statement->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			return lfirst(cell);
	return NULL;
}

static void
add_option(UtilityCall *call, char *name, Node *value)
{
	AlterSeqStmt *statement;

	call->statement = copyObject(call->statement);	/* it may belong to a cached plan */
	statement = castNode(AlterSeqStmt, call->statement->utilityStmt);
	statement->options = lappend(statement->options, makeDefElem(name, value, -1));
}

static void
replace_interleaved_maximum(UtilityCall *call)
{
	const AlterSeqStmt *statement = castNode(AlterSeqStmt, call->statement->utilityStmt);
	DefElem    *increment = find_option(statement, "increment");
	DefElem    *type = find_option(statement, "as");
	FormData_pg_sequence definition;

	/* Release 1.5 would run the statement as it is written. */
	if (find_option(statement, "maxvalue") != NULL || log_format_in_force() < LOG_FORMAT_SHARED_RULES ||
		!sequence_definition(RangeVarGetRelid(statement->sequence, NoLock, true), &definition) ||
		!sequence_is_interleaved(&definition))
		return;

	/* With INCREMENT BY 1 it stays, so that the sequence is not interleaved again. */
	if (increment != NULL && defGetInt64(increment) > 1 && defGetInt64(increment) != definition.seqincrement)
		add_option(call, "maxvalue", NULL);
	else if (type != NULL)
	{
		int64		maximum = interleaving_maximum_as(&definition, typenameTypeId(NULL, defGetTypeName(type)));

		if (maximum < definition.seqmax)
			add_option(call, "maxvalue", (Node *) makeInteger((int) maximum));
	}
}

static bool
checks_current_value(const AlterSeqStmt *statement)
{
	return !find_option(statement, "restart") &&
		(find_option(statement, "minvalue") || find_option(statement, "maxvalue") || find_option(statement, "as"));
}

static bool
set_place(SequencePlace *place, void *wanted)
{
	*place = *(SequencePlace *) wanted;
	return true;
}

void
sequence_bounds_utility(UtilityCall *call)
{
	AlterSeqStmt *statement = (AlterSeqStmt *) call->statement->utilityStmt;
	Oid			sequence = InvalidOid;
	SequenceState before;
	FormData_pg_sequence definition;

	if (IsA(statement, AlterSeqStmt))
		replace_interleaved_maximum(call);
	if (am_apply_worker && IsA(statement, AlterSeqStmt) && checks_current_value(statement))
		sequence = RangeVarGetRelid(statement->sequence, ShareRowExclusiveLock, true);
	if (!OidIsValid(sequence) || get_rel_relkind(sequence) != RELKIND_SEQUENCE ||
		!sequence_state_read(sequence, &before))
	{
		utility_goes_on(call);
		return;
	}
	add_option(call, "restart", NULL);
	utility_goes_on(call);

	/* The statement has given the sequence a new file, so a rollback also undoes this move. */
	CommandCounterIncrement();
	if (!sequence_definition(sequence, &definition))
		elog(ERROR, "cache lookup failed for sequence %u", sequence);
	before.place.value = Min(Max(before.place.value, definition.seqmin), definition.seqmax);
	(void) sequence_place_change(sequence, set_place, &before.place);
}
