/*
 * as_other_node.c
 *	  Sets the role, settings and error context for as_other_node.h.  Locks: none.
 */
#include "postgres.h"

#include "base/util/as_other_node.h"
#include "base/util/fixed_settings.h"

/* Called for messages of every level, so it skips notices, warnings and cancellations. */
static void
explain_error(void *argument)
{
	const AsOtherNode *saved = argument;
	int			category = ERRCODE_TO_CATEGORY(geterrcode());

	if (category == ERRCODE_SUCCESSFUL_COMPLETION || category == ERRCODE_WARNING ||
		category == ERRCODE_OPERATOR_INTERVENTION)
		return;
	errcontext("computing index \"%s\" as the other nodes do, where only pg_catalog is searched", saved->index_name);
	errhint("Make the index's functions independent of the search path, with schema-qualified names or "
			"ALTER FUNCTION ... SET search_path.");
}

void
as_other_node_begin(AsOtherNode *saved, Oid table_owner, const char *index_name)
{
	saved->index_name = index_name;
	saved->on_error.callback = explain_error;
	saved->on_error.arg = saved;
	saved->on_error.previous = error_context_stack;
	error_context_stack = &saved->on_error;
	owner_privileges_assume(&saved->privileges, table_owner);
	fix_text_settings();
}

void
as_other_node_end(AsOtherNode *saved)
{
	owner_privileges_restore(&saved->privileges);
	error_context_stack = saved->on_error.previous;
}
