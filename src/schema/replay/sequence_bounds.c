/*
 * sequence_bounds.c
 *	  Replays a change to the bounds of a sequence, whatever this node's position in it.
 *
 * ALTER SEQUENCE fails if the current value lies outside the new bounds.  The origin has passed that
 * check, but other nodes have other values: they are ahead by the origin's reserve, they lag after
 * aborted transactions, and they get a setval() only at the end of its transaction.  So a replica
 * restarts the sequence in the same statement, and then returns to the value that is nearest to its
 * old one.  In single-primary mode the same entry then brings the origin's exact position.
 *
 * ALTER TABLE changes the sequence of an identity column by a subcommand, which also passes here.
 *
 * Process: apply worker.  Locks: SHARE ROW EXCLUSIVE on the sequence, as the statement takes.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "nodes/makefuncs.h"
#include "utils/lsyscache.h"

#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "log/sequences/sequence_place.h"
#include "log/sequences/sequences.h"

static bool
has_option(const AlterSeqStmt *statement, const char *name)
{
	ListCell   *cell;

	foreach(cell, statement->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			return true;
	return false;
}

static bool
checks_current_value(const AlterSeqStmt *statement)
{
	return !has_option(statement, "restart") &&
		(has_option(statement, "minvalue") || has_option(statement, "maxvalue") || has_option(statement, "as"));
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

	if (am_apply_worker && IsA(statement, AlterSeqStmt) && checks_current_value(statement))
		sequence = RangeVarGetRelid(statement->sequence, ShareRowExclusiveLock, true);
	if (!OidIsValid(sequence) || get_rel_relkind(sequence) != RELKIND_SEQUENCE ||
		!sequence_state_read(sequence, &before))
	{
		utility_goes_on(call);
		return;
	}
	call->statement = copyObject(call->statement);
	statement = castNode(AlterSeqStmt, call->statement->utilityStmt);
	statement->options = lappend(statement->options, makeDefElem("restart", NULL, -1));
	utility_goes_on(call);

	/* The statement has given the sequence a new file, so a rollback also undoes this move. */
	CommandCounterIncrement();
	if (!sequence_definition(sequence, &definition))
		elog(ERROR, "cache lookup failed for sequence %u", sequence);
	before.place.value = Min(Max(before.place.value, definition.seqmin), definition.seqmax);
	(void) sequence_place_change(sequence, set_place, &before.place);
}
