/*
 * definition_check.c
 *	  Sends definitions through the log, and checks them where they arrive; see the header.
 *
 * The origin describes its objects once, at COMMIT: event triggers run there only, so the states
 * between statements differ.  A replica describes the objects that the origin names, because its
 * own statements touch others too (ddl_checked.c).
 *
 * Processes: client backends on the origin; the apply worker and streaming workers elsewhere.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaddress.h"
#include "utils/memutils.h"

#include "schema/definitions/dangling.h"
#include "schema/definitions/definition_check.h"
#include "schema/definitions/used_names.h"
#include "schema/definitions/used_privileges.h"
#include "tables/apply_internal.h"
#include "transaction/capture/capture.h"
#include "transaction/commit/confirm.h"

/*
 * ObjectAddress *, in TopTransactionContext.  A savepoint need not remove any: what was rolled back
 * is not among the changes that the catalogs show.
 */
static List *noted = NIL;
static List *noted_drops = NIL;
static List *noted_kept_defaults = NIL; /* OIDs; see DdlEffects */
static bool has_sent_rows = false;	/* valid if something is noted */

/* ---- the origin ---- */

static void
put_record(bool follows_script, List *names, List *lines)
{
	DefinitionRecord record = {follows_script, names, {PG_MAJORVERSION_NUM, lines}};
	StringInfoData bytes;

	/* One line may only say that details are included. */
	if (list_length(record.origin.lines) == (definitions_have_details(&record.origin) ? 1 : 0))
		return;
	initStringInfo(&bytes);
	definition_record_put(&bytes, &record);
	capture_add_rows(bytes.data, bytes.len);
	pfree(bytes.data);
}

pg_attribute_hot void
definition_check_xact(XactEvent event)
{
	List	   *objects = noted;
	List	   *dropped = noted_drops;
	List	   *kept_defaults = noted_kept_defaults;
	List	   *names;
	List	   *lines;
	ListCell   *cell;

	noted = NIL;
	noted_drops = NIL;
	noted_kept_defaults = NIL;
	if (event != XACT_EVENT_PRE_COMMIT || (objects == NIL && dropped == NIL) ||
		!capture_changes_schema())
		return;

	/* No related DDL may commit from here on, or replicas could see other names than these. */
	confirm_serialize_commits();
	dangling_check(objects, dropped);
	used_names_check();
	used_privileges_check();
	if (objects == NIL)
		return;
	lines = definitions_changed(objects, kept_defaults, &names);

	/* A replica that adds a column to the emptied table may compute any value: no row uses it. */
	foreach(cell, lines)
		if (has_sent_rows && ((DefinitionLine *) lfirst(cell))->kind == DEFINITION_FILL)
			lines = foreach_delete_current(lines, cell);
	put_record(false, names, lines);
}

static List *
append_copies(List *list, const List *objects)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);
	ListCell   *cell;

	foreach(cell, objects)
	{
		ObjectAddress *copy = palloc(sizeof(ObjectAddress));

		*copy = *(ObjectAddress *) lfirst(cell);
		list = lappend(list, copy);
	}
	MemoryContextSwitchTo(old_context);
	return list;
}

void
definition_check_note(const DdlEffects *effects, bool sends_rows)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);

	noted_kept_defaults = list_concat(noted_kept_defaults, effects->kept_defaults);
	MemoryContextSwitchTo(old_context);
	has_sent_rows = sends_rows || (noted != NIL && has_sent_rows);
	noted = append_copies(noted, effects->touched);
	noted = append_copies(noted, effects->touched_in_database);
	noted_drops = append_copies(noted_drops, effects->dropped_objects);
}

void
definition_check_put_schema(const char *schema_name)
{
	List	   *names;
	List	   *lines;

	lines = definitions_of_schema(schema_name, &names);
	put_record(true, names, lines);
}

/* ---- the other nodes ---- */

/*
 * An undecided transaction can be refused for any difference.  A committed one stops this node,
 * except in what apply does not depend on, and new objects take over from old ones: release 1.1
 * could leave other defaults and privileges here, and each new partition copies them.
 *
 * If a committed script does not reproduce something, a retry would not either.
 */
static bool
is_fatal(DefinitionKind kind, bool follows_script)
{
	return apply_is_tentative || kind == DEFINITION_LAYOUT ||
		(kind != DEFINITION_ACCESS && kind != DEFINITION_DEFAULT && !definition_is_detail(kind) &&
		 !follows_script);
}

static void
check(const NodeDefinitions *there, List *own_lines, bool follows_script, const char *source)
{
	NodeDefinitions here = {PG_MAJORVERSION_NUM, own_lines};
	const char *where = psprintf("on the %s", source);
	List	   *tolerated = NIL;
	ListCell   *cell;

	foreach(cell, definitions_compare(there, &here))
	{
		DefinitionDifference *difference = lfirst(cell);

		/* A script leaves a node's own roles alone (local_roles.h). */
		if (follows_script && difference->line.is_optional)
			continue;
		if (is_fatal(difference->line.kind, follows_script))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("definition of %s differs from that on the %s", difference->line.object, source),
					 errdetail_internal("%s", definition_difference_text(difference, where, "on the replica")),
					 difference->line.kind == DEFINITION_ACCESS ?
					 errhint("If a role is missing, run CREATE ROLE: a local role exists on one node "
							 "only. Otherwise see quorum.verify_schema().") :
					 errhint("Use quorum.verify_schema() to see whether the nodes differed before. If not, "
							 "write the statement so that it has the same result on every node.")));
		tolerated = lappend(tolerated, difference);
	}
	if (tolerated != NIL)
		ereport(WARNING,
				(errmsg_plural("%d definition differs from that on the %s",
							   "%d definitions differ from those on the %s",
							   list_length(tolerated), list_length(tolerated), source),
				 errdetail_internal("%s", definition_difference_text(linitial(tolerated), where, "here")),
				 errhint("quorum.verify_schema() lists all differences.")));
}

void
definition_check_apply(WriteSetReader *reader)
{
	DefinitionRecord record;

	definition_record_read(reader, &record);
	definitions_sort(record.origin.lines);
	check(&record.origin, definitions_named(record.names, record.origin.lines), record.follows_script,
		  "origin");
}

/* A node's own roles stay (local_roles.h), and with them their default privileges. */
static bool
may_differ_in_copy(const DefinitionDifference *difference)
{
	const DefinitionLine *line = &difference->line;

	return line->is_optional ||
		(line->kind == DEFINITION_ACCESS && line->value[0] == '\0' && strcmp(line->property, DEFINITION_EXISTS) == 0);
}

static void
check_exact_copy(const NodeDefinitions *donor)
{
	NodeDefinitions here = {PG_MAJORVERSION_NUM, definitions_of_schema("", NULL)};
	ListCell   *cell;

	foreach(cell, definitions_compare_both_ways(donor, &here))
	{
		const DefinitionDifference *difference = lfirst(cell);

		if (!may_differ_in_copy(difference))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("could not copy %s exactly", difference->line.object),
					 errdetail_internal("%s", definition_difference_text(difference, "on the donor", "here")),
					 errhint("Change the object in the cluster, or save this node's local objects and rebuild it "
							 "as a physical copy, which DELETES them.")));
	}
}

void
definition_check_copy(const NodeDefinitions *donor)
{
	if (donor->lines != NIL)
		check_exact_copy(donor);
}
