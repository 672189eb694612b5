/*
 * statement_kinds.c
 *	  The table of statement kinds.  The header explains its columns.
 *
 * test/tap/schema/statement_kinds.pl reads the rows, and reports the server's statements that lack one.
 *
 * Process: client backends and apply workers.  Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_class.h"

#include "base/util/compat.h"
#include "log/sequences/interleaving.h"
#include "schema/common/ddl_session.h"
#include "schema/common/ddl_targets.h"
#include "schema/common/ddl_text.h"
#include "schema/common/security_labels.h"
#include "schema/definitions/used_privileges.h"
#include "schema/extensions/ddl_extensions.h"
#include "schema/indexes/concurrent_replay.h"
#include "schema/indexes/concurrently.h"
#include "schema/indexes/obsolete_indexes.h"
#include "schema/indexes/origin_validity.h"
#include "schema/indexes/repeated_reindex.h"
#include "schema/locks/ddl_locks.h"
#include "schema/relations/ddl_models.h"
#include "schema/relations/ddl_rows.h"
#include "schema/relations/index_choices.h"
#include "schema/relations/like_copies.h"
#include "schema/relations/pending_detach.h"
#include "schema/relations/view_rows.h"
#include "schema/replay/ddl_adapt.h"
#include "schema/replay/ddl_checked.h"
#include "schema/replay/local_dependents.h"
#include "schema/roles/database_properties.h"
#include "schema/roles/ddl_roles.h"
#include "schema/roles/ddl_sets.h"
#include "schema/roles/local_roles.h"
#include "schema/statements/ddl_replay.h"
#include "schema/statements/ddl_resolved.h"
#include "schema/statements/statement_kinds.h"
#include "schema/types/type_oids.h"

/* ---- conditions ---- */

/* Applications create many temporary tables, so these skip the capture of DDL altogether. */
static bool
is_not_temporary(Node *statement)
{
	return ddl_new_relation(statement)->relpersistence != RELPERSISTENCE_TEMP;
}

/* EXPLAIN ANALYZE executes a CREATE TABLE AS without passing it to the utility hook. */
static bool
creates_by_query(Node *statement)
{
	return ddl_made_by_query(statement) != NULL;
}

static bool
renames_shared_definition(Node *statement)
{
	ObjectType	type = castNode(RenameStmt, statement)->renameType;

	return type != OBJECT_DATABASE && type != OBJECT_TABLESPACE && type != OBJECT_SUBSCRIPTION;
}

/* pg_quorum itself is installed and upgraded node by node. */
static bool
is_not_pg_quorum(Node *statement)
{
	const char *extension = ddl_extension_in(statement);

	return extension == NULL || strcmp(extension, "pg_quorum") != 0;
}

static bool
alters_replicated_property(Node *statement)
{
	return database_properties_replicate(castNode(AlterDatabaseStmt, statement));
}

/* ---- small actions ---- */

static void
expect_table(DdlStatement *statement)
{
	statement->creates_table = IsA(statement->node, CreateStmt) || ddl_table_by_query(statement->node) != NULL;
}

/* The rows replace those of the view, so REFRESH has nothing left to do. */
static void
skip_if_rows_follow(DdlStatement *statement)
{
	statement->stop = statement->record.view_rows_follow;
}

/* The statement gives all nodes the same next value, but each has its own share of the values. */
static void
settle_sequence(DdlStatement *statement)
{
	bool		is_changed = IsA(statement->node, AlterSeqStmt);
	ListCell   *cell;

	if (!is_changed)
		foreach(cell, castNode(AlterTableStmt, statement->node)->cmds)
			is_changed |= lfirst_node(AlterTableCmd, cell)->subtype == AT_SetIdentity;
	if (is_changed)
		interleaving_settle();
}

/* ---- the table ---- */

static const StatementKind refused = {STATEMENT_REFUSED};
static const StatementKind local = {STATEMENT_LOCAL};
static const StatementKind container = {STATEMENT_CONTAINER};

#define LOCAL(type)				[T_##type] = &local
#define CONTAINER(type)			[T_##type] = &container
#define REPLICATED(type, ...)	[T_##type] = &(const StatementKind) {STATEMENT_REPLICATED, __VA_ARGS__}

static const StatementKind *const kinds[] = {
	/* Tables, views, sequences and indexes */
	REPLICATED(CreateStmt, .only_if = is_not_temporary, .constants = CONSTANTS_LIKE | CONSTANTS_INDEXES,
			   .names_replicated = ddl_creates_replicated, .locks = ddl_locks_of_create_table,
			   .before = {expect_table}, .after = {ddl_check_parents},
			   .describe = {ddl_text_of_new_table, ddl_resolve_text, ddl_models_note, like_copies_note,
			   index_choices_note},
			   .prepare = {ddl_models_create, origin_validity_assume},
			   .finish = {ddl_models_drop, index_choices_follow, ddl_replay_missing_copies, like_copies_adapt}),

	/* As a subcommand it comes from IMPORT FOREIGN SCHEMA.  Replicas must not ask the server again. */
	REPLICATED(CreateForeignTableStmt, .even_as_subcommand = true, .constants = CONSTANTS_LIKE,
			   .names_replicated = ddl_creates_replicated, .after = {ddl_check_parents},
			   .describe = {ddl_resolve_text, ddl_models_note, like_copies_note},
			   .prepare = {ddl_models_create}, .finish = {ddl_models_drop, like_copies_adapt}),
	REPLICATED(CreateTableAsStmt, .only_if = is_not_temporary, .names_replicated = ddl_creates_replicated,
			   .before = {expect_table}, .describe = {view_rows_note, ddl_text_of_new_table},
			   .prepare = {ddl_replay_without_data}, .last = {ddl_replay_fill_view}),

	/* A replica strips the EXPLAIN, and follows the previous row. */
	REPLICATED(ExplainStmt, .only_if = creates_by_query,
			   .before = {expect_table}, .describe = {view_rows_note, ddl_text_of_new_table}),
	REPLICATED(AlterTableStmt, .relation = offsetof(AlterTableStmt, relation),
			   .constants = CONSTANTS_DEFAULTS | CONSTANTS_INDEXES | CONSTANTS_NOT_NULLS | CONSTANTS_CASCADE,
			   .locks = ddl_locks_of_alter_table, .is_concurrent = is_concurrent_statement,
			   .before = {ddl_note_new_owners, ddl_rows_before, obsolete_indexes_before},
			   .targets = {ddl_target_relation},
			   .after = {ddl_check_new_parents}, .admit = {pending_detach_check}, .rows = {ddl_rows_after},
			   .describe = {ddl_resolve_text, index_choices_note},
			   .adapt = {ddl_adapt_alter_table},
			   .prepare = {concurrent_replay_step, local_dependents_drop, ddl_checked_begin, origin_validity_assume},
			   .finish = {ddl_checked_end, index_choices_follow}, .last = {settle_sequence}),
	REPLICATED(IndexStmt, .relation = offsetof(IndexStmt, relation), .constants = CONSTANTS_INDEXES,
			   .lock_mode = ShareLock, .is_concurrent = is_concurrent_statement,
			   .before = {obsolete_indexes_before}, .admit = {pending_detach_check}, .describe = {index_choices_note},
			   .adapt = {ddl_adapt_index}, .prepare = {concurrent_replay_step}, .finish = {index_choices_follow}),
	REPLICATED(ViewStmt, .names_replicated = ddl_creates_replicated),
	REPLICATED(RefreshMatViewStmt, .relation = offsetof(RefreshMatViewStmt, relation),
			   .targets = {ddl_target_relation}, .describe = {view_rows_note},
			   .receive = {skip_if_rows_follow}, .adapt = {ddl_adapt_refresh}),
	REPLICATED(CreateSeqStmt, .names_replicated = ddl_creates_replicated),
	REPLICATED(AlterSeqStmt, .relation = offsetof(AlterSeqStmt, sequence), .last = {settle_sequence}),
	REPLICATED(AlterTableMoveAllStmt), REPLICATED(CreateStatsStmt), REPLICATED(AlterStatsStmt),

	/* Triggers, rules and policies */
	REPLICATED(CreateTrigStmt, .relation = offsetof(CreateTrigStmt, relation), .locks = ddl_locks_of_trigger),
	REPLICATED(RuleStmt, .relation = offsetof(RuleStmt, relation), .lock_mode = AccessExclusiveLock),
	REPLICATED(CreatePolicyStmt, .relation = offsetof(CreatePolicyStmt, table), .lock_mode = AccessExclusiveLock,
			   .adapt = {ddl_adapt_policy}),
	REPLICATED(AlterPolicyStmt, .relation = offsetof(AlterPolicyStmt, table), .lock_mode = AccessExclusiveLock,
			   .adapt = {ddl_adapt_policy}),
	REPLICATED(CreateEventTrigStmt),
	REPLICATED(AlterEventTrigStmt, .admit = {ddl_check_event_trigger}),

	/* Types and functions.  CREATE FUNCTION can create a shell type for its result. */
	REPLICATED(DefineStmt, .constants = CONSTANTS_TYPE_OIDS, .describe = {type_oids_note}),
	REPLICATED(CompositeTypeStmt, .constants = CONSTANTS_TYPE_OIDS, .describe = {type_oids_note}),
	REPLICATED(CreateRangeStmt, .constants = CONSTANTS_TYPE_OIDS, .describe = {type_oids_note}),
	REPLICATED(CreateDomainStmt, .constants = CONSTANTS_TYPE_OIDS, .describe = {type_oids_note}),
	REPLICATED(CreateEnumStmt, .constants = CONSTANTS_TYPE_OIDS, .describe = {type_oids_note}),
	REPLICATED(AlterEnumStmt, .constants = CONSTANTS_TYPE_OIDS,
			   .locks = ddl_locks_of_enum, .locks_origin = true, .describe = {type_oids_note}),
	REPLICATED(AlterDomainStmt, .locks = ddl_locks_of_domain,
			   .prepare = {ddl_checked_begin}, .finish = {ddl_checked_end}),
	REPLICATED(CreateFunctionStmt, .constants = CONSTANTS_SETTINGS | CONSTANTS_TYPE_OIDS,
			   .describe = {ddl_resolve_text, ddl_session_note_current, type_oids_note},
			   .adapt = {ddl_session_adapt_current}),
	REPLICATED(AlterFunctionStmt, .constants = CONSTANTS_SETTINGS,
			   .describe = {ddl_session_note_current}, .adapt = {ddl_session_adapt_current}),
	REPLICATED(AlterOpFamilyStmt, .targets = {ddl_target_operator_family}),
	REPLICATED(AlterTypeStmt), REPLICATED(AlterOperatorStmt),
	REPLICATED(AlterCollationStmt, .receive = {repeated_reindex_defer_refresh}),
	REPLICATED(CreateCastStmt), REPLICATED(CreateConversionStmt), REPLICATED(CreateTransformStmt),
	REPLICATED(CreateOpClassStmt), REPLICATED(CreateOpFamilyStmt), REPLICATED(CreateAmStmt),
	REPLICATED(CreatePLangStmt), REPLICATED(AlterTSDictionaryStmt),
	REPLICATED(AlterTSConfigurationStmt),

	/* Objects of any type */
	REPLICATED(DropStmt, .only_if = is_not_pg_quorum, .names_replicated = ddl_drops_replicated,
			   .constants = CONSTANTS_CASCADE, .locks = ddl_locks_of_drop, .is_concurrent = is_concurrent_statement,
			   .check = {ddl_check_names}, .before = {ddl_text_of_drop},
			   .adapt = {ddl_adapt_drop}, .prepare = {concurrent_replay_step}),
	REPLICATED(RenameStmt, .only_if = renames_shared_definition,
			   .relation = offsetof(RenameStmt, relation), .lock_mode = AccessExclusiveLock,
			   .admit = {pending_detach_check}, .prepare = {local_roles_adapt_statement}),
	REPLICATED(AlterObjectSchemaStmt,
			   .relation = offsetof(AlterObjectSchemaStmt, relation), .lock_mode = AccessExclusiveLock,
			   .check = {ddl_check_move}),
	REPLICATED(AlterObjectDependsStmt, .targets = {ddl_target_dependent}),
	REPLICATED(AlterOwnerStmt, .constants = CONSTANTS_DATABASES, .before = {ddl_note_new_owners},
			   .targets = {ddl_target_large_objects}, .describe = {ddl_note_database_names},
			   .adapt = {ddl_adapt_roles, ddl_adapt_database_name}),
	REPLICATED(CommentStmt, .constants = CONSTANTS_DATABASES,
			   .targets = {ddl_target_large_objects, ddl_target_object}, .describe = {ddl_note_database_names},
			   .adapt = {ddl_adapt_database_name}),
	REPLICATED(SecLabelStmt, .constants = CONSTANTS_PROVIDER | CONSTANTS_DATABASES, .locks = ddl_locks_of_label,
			   .check = {security_labels_before}, .targets = {ddl_target_large_objects, ddl_target_object},
			   .describe = {security_labels_note, ddl_note_database_names},
			   .adapt = {ddl_adapt_database_name, security_labels_adapt}),

	/* Schemas, extensions and the database */
	REPLICATED(CreateSchemaStmt, .constants = CONSTANTS_LIKE | CONSTANTS_INDEXES | CONSTANTS_GRANTOR,
			   .names_replicated = ddl_creates_replicated, .before = {ddl_note_new_owners},
			   .describe = {ddl_resolve_text, ddl_models_note, like_copies_note, index_choices_note, ddl_note_grantor},
			   .adapt = {ddl_adapt_schema},
			   .prepare = {ddl_models_create, origin_validity_assume},
			   .finish = {ddl_models_drop, index_choices_follow, ddl_replay_missing_copies, like_copies_adapt}),
	REPLICATED(CreateExtensionStmt, .only_if = is_not_pg_quorum, .constants = CONSTANTS_TYPE_OIDS,
			   .names_replicated = ddl_creates_replicated, .runs_script = true,
			   .describe = {ddl_extensions_note, type_oids_note, ddl_extensions_note_required}),
	REPLICATED(AlterExtensionStmt, .only_if = is_not_pg_quorum, .constants = CONSTANTS_TYPE_OIDS,
			   .runs_script = true, .describe = {ddl_extensions_note, type_oids_note}),
	REPLICATED(AlterExtensionContentsStmt, .only_if = is_not_pg_quorum),
	REPLICATED(AlterDatabaseStmt, .only_if = alters_replicated_property, .constants = CONSTANTS_DATABASES,
			   .describe = {ddl_note_database_names}, .adapt = {ddl_adapt_database_name}),
	REPLICATED(AlterDatabaseSetStmt, .constants = CONSTANTS_SETTINGS | CONSTANTS_DATABASES,
			   .describe = {ddl_session_note_current, ddl_note_database_names},
			   .adapt = {ddl_adapt_database_name, ddl_session_adapt_current}),

	/* Roles and privileges */
	REPLICATED(CreateRoleStmt, .describe = {ddl_hide_password},
			   .adapt = {ddl_adapt_roles}, .prepare = {local_roles_adapt_statement}),
	REPLICATED(AlterRoleStmt, .describe = {ddl_hide_password},
			   .adapt = {ddl_adapt_roles}, .prepare = {local_roles_adapt_statement}),
	REPLICATED(AlterRoleSetStmt, .constants = CONSTANTS_SETTINGS | CONSTANTS_DATABASES,
			   .describe = {ddl_session_note_current, ddl_note_database_names},
			   .adapt = {ddl_adapt_roles, ddl_adapt_database_name, ddl_session_adapt_current},
			   .prepare = {local_roles_adapt_statement}),
	REPLICATED(DropRoleStmt, .adapt = {ddl_adapt_roles}, .prepare = {local_roles_adapt_statement}),
	REPLICATED(GrantRoleStmt, .targets = {ddl_target_database},
			   .adapt = {ddl_adapt_roles}, .prepare = {local_roles_adapt_statement}),
	REPLICATED(GrantStmt, .constants = CONSTANTS_GRANTED | CONSTANTS_DATABASES | CONSTANTS_GRANTOR,
			   .check = {ddl_check_names, used_privileges_lock},
			   .targets = {ddl_target_large_objects, ddl_target_granted},
			   .describe = {ddl_sets_note, ddl_note_database_names, ddl_note_grantor},
			   .adapt = {ddl_adapt_roles, ddl_adapt_database_name, ddl_sets_adapt}),
	REPLICATED(AlterDefaultPrivilegesStmt, .before = {ddl_note_new_owners},
			   .adapt = {ddl_adapt_default_privileges}),
	REPLICATED(DropOwnedStmt, .check = {ddl_sets_lock},
			   .targets = {ddl_target_database}, .admit = {ddl_check_owned},
			   .adapt = {ddl_adapt_roles}, .prepare = {local_roles_adapt_statement}),
	REPLICATED(ReassignOwnedStmt, .check = {ddl_sets_lock}, .before = {ddl_note_new_owners},
			   .targets = {ddl_target_database}, .admit = {ddl_check_owned},
			   .adapt = {ddl_adapt_roles}, .prepare = {local_roles_adapt_statement}),

	/* Foreign data and publications */
	REPLICATED(CreateUserMappingStmt, .adapt = {ddl_adapt_roles}),
	REPLICATED(AlterUserMappingStmt, .adapt = {ddl_adapt_roles}),
	REPLICATED(DropUserMappingStmt, .adapt = {ddl_adapt_roles}),
	REPLICATED(CreateFdwStmt), REPLICATED(AlterFdwStmt), REPLICATED(CreateForeignServerStmt),
	REPLICATED(AlterForeignServerStmt), REPLICATED(CreatePublicationStmt),
	REPLICATED(AlterPublicationStmt, .targets = {ddl_target_publication}),

	CONTAINER(DoStmt), CONTAINER(CallStmt), CONTAINER(PrepareStmt), CONTAINER(ExecuteStmt),
	CONTAINER(ImportForeignSchemaStmt),

	/* The server's own databases, directories and settings */
	LOCAL(CreatedbStmt), LOCAL(DropdbStmt), LOCAL(AlterDatabaseRefreshCollStmt),
	LOCAL(CreateTableSpaceStmt), LOCAL(DropTableSpaceStmt), LOCAL(AlterTableSpaceOptionsStmt),
	LOCAL(AlterSystemStmt),

	/* A subscription must run on one node only (replica/subscriptions/). */
	LOCAL(CreateSubscriptionStmt), LOCAL(AlterSubscriptionStmt), LOCAL(DropSubscriptionStmt),

	/* Rows and notifications, which are captured as such (transaction/capture/) */
	LOCAL(CopyStmt), LOCAL(TruncateStmt), LOCAL(NotifyStmt),

	/* Maintenance */
	LOCAL(VacuumStmt), LOCAL(RepackStmt), LOCAL(ReindexStmt), LOCAL(CheckPointStmt),

	/* The state of a session or a transaction */
	LOCAL(TransactionStmt), LOCAL(LockStmt), LOCAL(ConstraintsSetStmt), LOCAL(VariableSetStmt),
	LOCAL(VariableShowStmt), LOCAL(DiscardStmt), LOCAL(LoadStmt), LOCAL(DeclareCursorStmt),
	LOCAL(FetchStmt), LOCAL(ClosePortalStmt), LOCAL(DeallocateStmt), LOCAL(ListenStmt),
	LOCAL(UnlistenStmt),
	FROM_19_ON(LOCAL(WaitStmt),)
};

const StatementKind *
statement_kind(const Node *statement)
{
	size_t		tag = nodeTag(statement);

	return tag < lengthof(kinds) && kinds[tag] != NULL ? kinds[tag] : &refused;
}

const RangeVar *
statement_relation(const Node *statement)
{
	size_t		offset = statement_kind(statement)->relation;	/* at 0 is the NodeTag */

	return offset != 0 ? *(RangeVar *const *) ((const char *) statement + offset) : NULL;
}

bool
ddl_run_actions(const DdlActions actions, DdlStatement *statement)
{
	statement->stop = false;
	for (int i = 0; i < MAX_DDL_ACTIONS && actions[i] != NULL && !statement->stop; i++)
		actions[i] (statement);
	return !statement->stop;
}
