/*
 * missed_labels.c
 *	  Gives the enums of marked tables the labels that they would have got from the log.
 *
 * Local rows and objects refer to a label by its OID, so two lists of names cannot tell what has
 * happened: a label may have been renamed, and its name given to a new one.  So the renames come
 * from the donor's history, and missed_ddl.c replays them in their place among the statements.  The
 * labels that are still lacking after that are new.
 *
 * Rows can use a new label only once it is committed, but the renames must commit with the copy.  So
 * a new label whose name is still needed gets a provisional one, until the last rename that frees it.
 * If the copy fails, the new labels stay for the next attempt, or for their entries in the log.
 *
 * Process: apply worker, in the transaction of a resync.  Locks: those of type_label_rename().
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_enum.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "log/rows/type_labels.h"
#include "replica/resync/snapshot_internal.h"
#include "schema/dump/copy_steps.h"
#include "schema/dump/schema_copy.h"
#include "schema/marked_tables/table_history.h"
#include "transaction/remote/same_types.h"

typedef struct MissedRename
{
	const HistoryRow *row;
	LabelChange change;
} MissedRename;

/* Then its types are copied with it. */
static bool
donor_replicates_schema(const SnapshotReceiver *receiver, const char *schema_name)
{
	ListCell   *cell;

	foreach(cell, receiver->schemas)
	{
		const char *name = ((SchemaRecord *) lfirst(cell))->schema_name;

		if (name[0] == '\0' || strcmp(name, schema_name) == 0)
			return true;
	}
	return false;
}

/* Equal renames have equal IDs, and this node has applied as many of them as its own history has. */
static List *
find_missed_renames(const List *history)
{
	List	   *missed = NIL;
	ListCell   *cell;

	foreach(cell, history)
	{
		const HistoryRow *row = lfirst(cell);
		WriteSetReader reader;
		MissedRename *rename;
		int64		earlier = 0;

		if (!table_history_read_operation(row, WRITESET_TYPE_LABEL, &reader))
			continue;
		for (int i = 0; i < foreach_current_index(cell); i++)
			earlier += ((HistoryRow *) list_nth(history, i))->table_id == row->table_id;
		rename = palloc(sizeof(MissedRename));
		*rename = (MissedRename) {row, type_label_read(&reader)};
		if (OidIsValid(rename->change.type) && rename->change.is_rename &&
			earlier >= table_history_count(row->table_id))
			missed = lappend(missed, rename);
	}
	return missed;
}

/* Does one of the renames, from that position on, take the name away from a label? */
static bool
frees_name(const List *renames, int first, Oid type, const char *name)
{
	for (int i = first; i < list_length(renames); i++)
	{
		const LabelChange *change = &((MissedRename *) list_nth(renames, i))->change;

		if (change->type == type && strcmp(change->other, name) == 0)
			return true;
	}
	return false;
}

/* ---- lists of labels ---- */

static int
place_of(const List *labels, const char *label)
{
	for (int i = 0; i < list_length(labels); i++)
		if (strcmp(list_nth(labels, i), label) == 0)
			return i;
	return -1;
}

/* As type_label_rename() does it. */
static void
rename_in_list(List *labels, const char *old_label, char *label)
{
	if (place_of(labels, old_label) >= 0 && place_of(labels, label) < 0)
		lfirst(list_nth_cell(labels, place_of(labels, old_label))) = label;
}

/* Does `whole` have all labels of `part`, in the same order? */
static bool
is_part_of(const List *part, const List *whole)
{
	for (int i = 0; i < list_length(part); i++)
		if (place_of(whole, list_nth(part, i)) <= (i > 0 ? place_of(whole, list_nth(part, i - 1)) : -1))
			return false;
	return true;
}

static void
report_other_labels(Oid type, const List *here, const List *there)
{
	int			i = 0;

	while (i < Min(list_length(here), list_length(there)) - 1 && strcmp(list_nth(here, i), list_nth(there, i)) == 0)
		i++;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("type %s has label \"%s\" on this node, but \"%s\" on the donor",
					format_type_be_qualified(type), (char *) list_nth(here, i), (char *) list_nth(there, i)),
			 errdetail("The cluster's history does not show whether this is the same label."),
			 errhint("Set quorum.ddl to \"local\", and give the type the donor's labels with ALTER TYPE. If the "
					 "label means something else, first convert the local columns that use it to another type.")));
}

/* ---- the plan ---- */

/* Adds the labels that the renames will not produce.  Returns whether there were any. */
static bool
add_new_labels(const List *renames, const PeerEnum *there)
{
	Oid			type = there->type;
	List	   *here;
	List	   *renamed;		/* what each label of `here` will be called */
	char	   *next = NULL;
	bool		has_added = false;
	ListCell   *cell;

	/* Since an earlier attempt, the log may have freed a name. */
	foreach(cell, there->labels)
		if (!frees_name(renames, 0, type, lfirst(cell)))
			type_label_rename(type, type_label_provisional(lfirst(cell)), lfirst(cell));
	here = internal_query_texts("SELECT enumlabel FROM pg_enum WHERE enumtypid = $1 ORDER BY enumsortorder",
								OID_PARAMETER(type));
	renamed = list_copy(here);
	foreach(cell, renames)
	{
		const LabelChange *change = &((MissedRename *) lfirst(cell))->change;

		if (change->type == type)
			rename_in_list(renamed, change->other, change->label);
	}

	/* While no replicated table here uses the type, its labels may be older than a rename, or newer. */
	if (!OidIsValid(table_that_uses_type(type)) && !is_part_of(here, renamed))
		report_other_labels(type, here, renamed);
	foreach(cell, there->labels)
		rename_in_list(renamed, type_label_provisional(lfirst(cell)), lfirst(cell));
	if (is_part_of(there->labels, renamed))
		return false;
	if (!is_part_of(renamed, there->labels))
		report_other_labels(type, renamed, there->labels);
	for (int i = list_length(there->labels) - 1; i >= 0; i--)
	{
		char	   *label = list_nth(there->labels, i);

		if (place_of(renamed, label) >= 0)
		{
			next = list_nth(here, place_of(renamed, label));
			continue;
		}
		if (frees_name(renames, 0, type, label))
			label = type_label_provisional(label);
		AddEnumLabel(type, label, next, false, false);
		CommandCounterIncrement();
		next = label;
		has_added = true;
	}
	return has_added;
}

void
missed_labels_prepare(SnapshotReceiver *receiver, bool adds_labels)
{
	List	   *renames;
	List	   *enums;
	bool		has_added = false;
	ListCell   *cell;
	ListCell   *enum_cell;

	receiver->missed_renames = NIL;
	if (shmem_is_witness() || donor_replicates_schema(receiver, ""))
		return;
	renames = find_missed_renames(receiver->history);
	enums = adds_labels ? enums_there(receiver->peer) : NIL;
	foreach(enum_cell, enums)
	{
		const PeerEnum *there = lfirst(enum_cell);

		if (!there->is_equal && !donor_replicates_schema(receiver, there->schema_name))
			has_added |= add_new_labels(renames, there);
	}
	foreach(cell, renames)
	{
		Oid			type = ((MissedRename *) lfirst(cell))->change.type;
		bool		is_replayed = OidIsValid(table_that_uses_type(type));

		/* Labels cannot move, so equal lists leave nothing to do.  The owner may have repeated the renames. */
		foreach(enum_cell, enums)
			if (((PeerEnum *) lfirst(enum_cell))->type == type)
				is_replayed = !((PeerEnum *) lfirst(enum_cell))->is_equal &&
					!donor_replicates_schema(receiver, ((PeerEnum *) lfirst(enum_cell))->schema_name);
		if (is_replayed)
			receiver->missed_renames = lappend(receiver->missed_renames, lfirst(cell));
	}
	if (has_added)
	{
		copy_transaction_commit();
		copy_transaction_begin();
	}
}

void
missed_labels_replay(const SnapshotReceiver *receiver, const HistoryRow *row)
{
	ListCell   *cell;

	foreach(cell, receiver->missed_renames)
	{
		const MissedRename *rename = lfirst(cell);
		const LabelChange *change = &rename->change;

		if (rename->row != row)
			continue;
		type_label_rename(change->type, change->other, change->label);
		if (!frees_name(receiver->missed_renames, foreach_current_index(cell) + 1, change->type, change->other))
			type_label_rename(change->type, type_label_provisional(change->other), change->other);
	}
}
