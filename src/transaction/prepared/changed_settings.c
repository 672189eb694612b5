/*
 * changed_settings.c
 *	  See changed_settings.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/guc.h"

#include "base/util/commit_memory.h"
#include "base/util/compat.h"
#include "base/util/compat_settings.h"
#include "transaction/prepared/changed_settings.h"

typedef struct FormerValue
{
	const char *name;
	const char *value;			/* NULL: the session had not set it */
	GucContext	context;
	Oid			role;
} FormerValue;

static const char *
print_value(struct config_generic *setting, const union config_var_val *value)
{
	switch (setting->vartype)
	{
		case PGC_BOOL:
			return value->boolval ? "on" : "off";
		case PGC_INT:
			return psprintf("%d", value->intval);
		case PGC_REAL:
			return psprintf("%.17g", value->realval);
		case PGC_ENUM:
			return enum_setting_label(setting, value->enumval);
		default:
			return value->stringval != NULL ? pstrdup(value->stringval) : NULL;
	}
}

/* Each transaction sets its own characteristics, and no rollback undoes setseed(). */
static bool
is_undone_by_rollback(const char *name)
{
	return strcmp(name, "transaction_isolation") != 0 && strcmp(name, "transaction_read_only") != 0 &&
		strcmp(name, "transaction_deferrable") != 0 && strcmp(name, "seed") != 0;
}

List *
changed_settings_list(void)
{
	int			count;
	struct config_generic **settings = all_settings(&count);
	MemoryContext old_context = MemoryContextSwitchTo(commit_memory());
	List	   *changed = NIL;

	for (int i = 0; i < count; i++)
	{
		const GucStack *stack = settings[i]->stack;
		FormerValue *former;

		if (stack == NULL || (stack->state != GUC_SET && stack->state != GUC_SET_LOCAL) ||
			!is_undone_by_rollback(settings[i]->name))
			continue;
		former = palloc(sizeof(FormerValue));
		*former = (FormerValue) {pstrdup(settings[i]->name), NULL, PGC_SUSET, stack->srole};
		if (stack->source == PGC_S_SESSION)
		{
			former->value = print_value(settings[i], &stack->prior.val);
			former->context = stack->scontext;
		}

		/* The session's user decides which roles it may take, and setting it resets the role. */
		changed = strcmp(former->name, "session_authorization") == 0 ? lcons(former, changed) : lappend(changed, former);
	}
	MemoryContextSwitchTo(old_context);
	return changed;
}

void
changed_settings_revert(const List *changed)
{
	ListCell   *cell;

	/* A cancel must find all of them reverted.  A value that has become invalid is no reason to fail. */
	HOLD_INTERRUPTS();
	foreach(cell, changed)
	{
		const FormerValue *former = lfirst(cell);

		(void) set_config_option_ext(former->name, former->value, former->context, PGC_S_SESSION, former->role,
									 GUC_ACTION_SET, true, LOG, false);
	}
	stop_transaction_timeout();
	RESUME_INTERRUPTS();
}

void
changed_settings_settle(bool stay_reverted)
{
	AtEOXact_GUC(stay_reverted, 1);
	AtStart_GUC();
}
