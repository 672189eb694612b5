/*
 * local_writes.c
 *	  See local_writes.h.
 *
 * Rows are found by the server's counts.  Those do not tell whose rows in the catalogs are, so DDL is
 * judged statement by statement.
 */
#include "postgres.h"

#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_statistic.h"
#include "catalog/pg_statistic_ext_data.h"
#include "commands/extension.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/internal_identity.h"
#include "base/util/run_sql.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/checks/catalog_rows.h"
#include "transaction/capture/effects/local_effects.h"
#include "transaction/capture/keys/lock_guard.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/prepared/local_writes.h"

/* The first local DDL that has not been rolled back. */
static LocalTransactionId ddl_transaction = InvalidLocalTransactionId;
static SubTransactionId ddl_subtransaction;
static bool ddl_was_in_replicated_database;

static bool is_in_statement = false;
static bool changes_permanent_relation; /* that statement */

/* ---- DDL ---- */

static bool
has_local_ddl(void)
{
	return ddl_transaction == LOCAL_XID(MyProc);
}

void
local_writes_note_ddl(void)
{
	if (has_local_ddl() || (quorum_ddl != DDL_LOCAL && database_is_replicated()))
		return;
	ddl_transaction = LOCAL_XID(MyProc);
	ddl_was_in_replicated_database = database_is_replicated();
	ddl_subtransaction = GetCurrentSubTransactionId();
}

/*
 * Inside a bracket, a statement is part of another one, or of one of our functions.  But one that users'
 * code runs there, such as an event trigger, is not repeated with the statement around it.
 */
static bool
stands_alone(const UtilityCall *call)
{
	if (!is_in_statement)
		return !catalog_bracket_is_open();
	return call->context == PROCESS_UTILITY_QUERY && !creating_extension && !sql_is_running() &&
		!internal_identity_is_assumed();
}

static bool
may_be_local_ddl(const UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;

	return IsTransactionState() && GetCommandLogLevel(statement) == LOGSTMT_DDL && !has_local_ddl() &&
		!am_apply_worker && stands_alone(call) && in_quorum_database() &&
		(quorum_ddl == DDL_LOCAL || !database_is_replicated());
}

void
local_writes_utility(UtilityCall *call)
{
	int			temporary_before = MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE;
	LocalTransactionId transaction = LOCAL_XID(MyProc);
	uint64		logged_before = capture_schema_change_count();
	bool		is_nested = is_in_statement;
	bool		outer_changes_permanent = is_nested && changes_permanent_relation;
	CommandId	command;
	volatile bool is_temporary;

	if (!may_be_local_ddl(call))
	{
		utility_goes_on(call);
		return;
	}

	/* The server sets this flag whenever it uses a temporary object. */
	MyXactFlags &= ~XACT_FLAGS_ACCESSEDTEMPNAMESPACE;
	CommandCounterIncrement();
	command = GetCurrentCommandId(false);
	is_in_statement = true;
	changes_permanent_relation = false;
	PG_TRY();
	{
		utility_goes_on(call);
	}
	PG_FINALLY();
	{
		is_in_statement = is_nested;
		is_temporary = (MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) != 0 && !changes_permanent_relation;
		MyXactFlags |= temporary_before;
		changes_permanent_relation |= outer_changes_permanent;
	}
	PG_END_TRY();

	/* The command ID advances only after a write.  A statement that commits is alone in its transactions. */
	if (transaction != LOCAL_XID(MyProc) || is_temporary || capture_schema_change_count() != logged_before)
		return;
	CommandCounterIncrement();
	if (GetCurrentCommandId(false) != command)
		local_writes_note_ddl();
}

/* A new relation is not visible in the catalog yet, but it is in the relation cache. */
void
local_writes_note_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	Relation	relation;

	if (!is_in_statement || changes_permanent_relation || class_id != RelationRelationId ||
		(access != OAT_POST_CREATE && access != OAT_POST_ALTER && access != OAT_DROP))
		return;
	relation = RelationIdGetRelation(object_id);
	if (!RelationIsValid(relation))
		return;
	changes_permanent_relation = relation->rd_rel->relpersistence != RELPERSISTENCE_TEMP;
	RelationClose(relation);
}

/* A subtransaction has a higher ID than those around it. */
void
local_writes_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	if (event == SUBXACT_EVENT_ABORT_SUB && has_local_ddl() && ddl_subtransaction >= id)
		ddl_transaction = InvalidLocalTransactionId;
}

/* ---- rows ---- */

/* Its rows may be lost: if apply performs the entry, the swap is refused (schema/extensions/repack.c). */
static bool
is_log_of_repack(Oid relid)
{
	return get_rel_namespace(relid) == get_namespace_oid("repack", true) &&
		OidIsValid(get_extension_oid("pg_repack", true));
}

/* In a replicated database, materialized views and large objects are replicated. */
static bool
holds_local_rows(Oid relid)
{
	char		kind;

	if (relid == LargeObjectRelationId || relid == LargeObjectMetadataRelationId)
		return !database_is_replicated();
	if (IsCatalogRelationOid(relid) || replicated_table_by_relid(relid) != NULL)
		return false;
	kind = get_rel_relkind(relid);
	return (kind == RELKIND_RELATION || (kind == RELKIND_MATVIEW && !database_is_replicated())) &&
		get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT &&
		get_rel_namespace(relid) != get_namespace_oid("quorum", true) && !is_log_of_repack(relid);
}

static bool
holds_definitions(Oid relid)
{
	return IsCatalogRelationOid(relid) && relid != StatisticRelationId &&
		relid != StatisticExtDataRelationId && get_rel_relkind(relid) != RELKIND_TOASTVALUE;
}

/* Has the transaction done anything but local DDL that writes catalogs? */
static bool
catalog_rows_may_be_explained(void)
{
	if (database_is_replicated() || capture_changes_schema() || capture_truncates() ||
		catalog_bracket_is_open() || (MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) != 0)
		return true;

	/* Marking a table writes our own tables.  Labels of enums have an operation of their own. */
	FOREACH_WRITTEN(written)
		if (written_relid(written) == EnumRelationId ||
			(replicated_table_by_relid(written_relid(written)) == NULL &&
			 get_rel_namespace(written_relid(written)) == get_namespace_oid("quorum", true)))
			return true;
	return false;
}

bool
transaction_has_local_changes(void)
{
	bool		wrote_definitions = false;

	/* A database that begins to be replicated takes its definitions along. */
	if (has_local_ddl() && (ddl_was_in_replicated_database || !database_is_replicated()))
		return true;

	/* With cluster slots, logical messages are part of the entry. */
	if (local_effects_send_messages() && !quorum_cluster_slots && !database_is_replicated())
		return true;
	if (!written_counts_are_reliable())
		return true;
	FOREACH_WRITTEN(written)
	{
		if (!has_written(written))
			continue;
		if (holds_local_rows(written_relid(written)))
			return true;
		wrote_definitions |= holds_definitions(written_relid(written));
	}
	return wrote_definitions && !catalog_rows_may_be_explained();
}

/* Rows that were written past the triggers, and large objects, are captured only at PRE_COMMIT. */
bool
transaction_may_be_mixed(void)
{
	return (!capture_is_empty() || lock_guard_exists() || quorum_token[0] != '\0' ||
			database_is_replicated() || !row_counts_are_zero(written_row_counts())) &&
		transaction_has_local_changes();
}
