/*
 * local_effects.c
 *	  Tracks the effects of a transaction other than row changes.  See local_effects.h.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "replication/origin.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "base/util/compat_replication.h"
#include "base/util/hook_call.h"
#include "transaction/capture/checks/catalog_rows.h"
#include "transaction/capture/effects/local_effects.h"
#include "transaction/capture/effects/sequence_order.h"

static bool sends_messages = false;
static bool renames_role = false;
static bool renames_schema = false;
static int	sequence_calls = 0;
static int	setval_level = 0;	/* of the subtransaction that has the latest call */

bool
local_effects_need_flushed_commit(void)
{
	return sends_messages || (SESSION_ORIGIN != InvalidReplOriginId &&
							  SESSION_ORIGIN != DoNotReplicateId);
}

bool
local_effects_send_messages(void)
{
	return sends_messages;
}

pg_attribute_hot int
local_effects_sequence_calls(void)
{
	return sequence_calls;
}

bool
local_effects_rename_role(void)
{
	return renames_role;
}

bool
local_effects_rename_schema(void)
{
	return renames_schema;
}

pg_attribute_hot void
local_effects_forget(void)
{
	sends_messages = renames_role = renames_schema = false;
	sequence_calls = setval_level = 0;
}

/* A setval() that has failed keeps its lock, and must not be taken for one that has moved the sequence. */
void
local_effects_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	int			level = GetCurrentTransactionNestLevel();

	if (setval_level < level)
		return;
	if (event == SUBXACT_EVENT_ABORT_SUB)
		sequence_calls |= SEQUENCE_CALL_INSPECT;
	else if (event == SUBXACT_EVENT_COMMIT_SUB)
		setval_level = level - 1;
}

/* Called whenever an expression that uses the function is initialized. */
pg_attribute_hot void
local_effects_note_function(Oid function)
{
	if (function >= FirstGenbkiObjectId)
		sequence_calls |= SEQUENCE_CALL_UNKNOWN;
	else
		switch (function)
		{
			case F_SETVAL_REGCLASS_INT8:
			case F_SETVAL_REGCLASS_INT8_BOOL:
				sequence_calls |= SEQUENCE_CALL_SETVAL;
				setval_level = GetCurrentTransactionNestLevel();
				break;
			case F_NEXTVAL:
				sequence_calls |= SEQUENCE_CALL_NEXTVAL;
				sequence_order_note_start(true);
				break;
			case F_PG_SEQUENCE_LAST_VALUE:
				sequence_calls |= SEQUENCE_CALL_INSPECT;
				break;
			case EMIT_TEXT_MESSAGE:
			case EMIT_BINARY_MESSAGE:
				sends_messages = true;
				break;
#ifdef F_PG_RESTORE_RELATION_STATS
			case F_PG_RESTORE_RELATION_STATS:
			case F_PG_CLEAR_RELATION_STATS:
				/* PostgreSQL 18 restores size estimates from a dump.  Each node has its own. */
				catalog_rows_permit(RelationRelationId);
				break;
#endif
		}
}

void
local_effects_note_change(Oid class_id, Oid object_id)
{
	if (class_id == RelationRelationId && get_rel_relkind(object_id) == RELKIND_SEQUENCE)
		sequence_calls |= SEQUENCE_CALL_ALTER;
	renames_role |= class_id == AuthIdRelationId && object_was_renamed(class_id, object_id, 0);
	renames_schema |= class_id == NamespaceRelationId && object_was_renamed(class_id, object_id, 0);
}
