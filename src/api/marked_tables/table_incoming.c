/*
 * table_incoming.c
 *	  Can this node take a table that another node replicates?
 *
 * Runs in client backends: of a joining node, and of any member that quorum.replicate() asks through quorum.check_replicate().  Must never
 * change anything for good: the definition that is tried out is rolled back.
 *
 * What is found here keeps a node from standing still later, when the same comes to it by the log.  What the table needs stays as it is until the caller's transaction
 * ends.  Somebody may still make a table of its name; that is moved out of the way then.
 *
 * Locks: ACCESS SHARE on a table of that name; SHARE ROW EXCLUSIVE while it is compared with the definition, for which it does not wait long; what the definition
 * takes, until it is rolled back.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/sequence.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"

#include "api/marked_tables/table_check.h"
#include "api/marked_tables/table_needs.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/shmem.h"
#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "base/util/internal_identity.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "log/rows/table_rows.h"
#include "log/sequences/sequences.h"
#include "tables/definitions/defined_table.h"
#include "tables/definitions/table_conform.h"
#include "tables/definitions/table_definition.h"
#include "tables/definitions/table_rules.h"
#include "transaction/capture/checks/index_check.h"
#include "transaction/remote/node_check.h"

#define LOCK_PATIENCE "2s"		/* for a table that somebody uses, less than the node that asks waits for the answer */

PG_FUNCTION_INFO_V1(quorum_check_replicate);
PG_FUNCTION_INFO_V1(quorum_hold_definition);

/* A copy that was begun and not finished is replaced when it begins again; not so on the node that it was made from. */
static bool
is_unfinished_copy(const ReplicatedTable *table)
{
	return table->state == REPLICATED_TABLE_COPYING && table->origin_node != shmem_node_id();
}

/* The same for a table that is there already. */
static char *
existing_unfit_reason(Relation relation, const char *shape, bool *has_rows)
{
	const ReplicatedTable *table = replicated_table_by_relid(RelationGetRelid(relation));
	char	   *found;

	if (relation->rd_rel->relkind != RELKIND_RELATION || relation->rd_rel->relpersistence != RELPERSISTENCE_PERMANENT)
		return pstrdup("A relation of that name exists there and is not an ordinary table.");
	if (table != NULL && table->state == REPLICATED_TABLE_ACTIVE)
		return pstrdup("A table of that name is replicated there already. If this transaction has dropped or "
					   "renamed it, commit that first.");
	if (table != NULL && is_unfinished_copy(table))
		return NULL;
	found = table_shape(RelationGetRelid(relation));
	if (found == NULL || !same_shape(shape, found))
		return psprintf("The table exists there with a different structure. %s", first_difference(shape, found ? found : ""));
	if (table == NULL && table_unshared_property(relation) != NULL)
		return pstrdup(table_unshared_property(relation));
	if (!table_has_rows(relation))
		return NULL;
	if (has_rows == NULL)
		return pstrdup("The table exists there with rows.");
	*has_rows = true;
	return NULL;
}

char *
table_unfit_reason(const char *schema_name, const char *table_name, const char *shape, bool *has_rows)
{
	Oid			relation_id = relation_in_schema(schema_name, table_name);
	Relation	relation = OidIsValid(relation_id) ? try_relation_open(relation_id, AccessShareLock) : NULL;
	char	   *reason;

	if (relation == NULL)
		return NULL;
	reason = existing_unfit_reason(relation, shape, has_rows);
	relation_close(relation, AccessShareLock);
	return reason;
}

bool
table_exists(const char *schema_name, const char *table_name)
{
	return OidIsValid(relation_in_schema(schema_name, table_name));
}

/* A copy that was begun, and is to be made anew, is of that definition. */
static char *
difference_as_superuser(Oid relation_id, const char *definition, bool overwrite)
{
	InternalIdentity saved;
	char	   *difference;
	char	   *reason = NULL;

	if (replicated_table_by_relid(relation_id) != NULL)
		return NULL;
	internal_query_run("SET LOCAL lock_timeout = '" LOCK_PATIENCE "'");
	internal_identity_assume(&saved);
	difference = defined_table_difference(relation_id, definition);
	if (difference != NULL)
		reason = psprintf("The table exists there with other constraints. %s", difference);
	else if (!overwrite && (difference = defined_table_lost_defaults(relation_id, definition)) != NULL)
		reason = psprintf("%s Make them equal, or give them up with overwrite => true.", difference);
	else
		defined_table_align(relation_id, definition); /* a name may be taken */
	internal_identity_restore(&saved);
	return reason;
}

char *
table_differs_reason(const char *schema_name, const char *table_name, const char *definition, bool overwrite)
{
	Attempt		attempt;
	char	   *volatile reason = NULL;

	attempt_begin(&attempt);
	PG_TRY();
	{
		Oid			relation_id = relation_in_schema(schema_name, table_name);
		char	   *difference;

		LockRelationOid(relation_id, AccessShareLock);	/* if it was dropped, the next call fails */
		difference = defined_table_wrong_owner(relation_id, definition);
		if (difference != NULL)
			reason = psprintf("The table exists there. %s", difference);
		else
			reason = difference_as_superuser(relation_id, definition, overwrite);
		attempt_take_back(&attempt);
	}
	PG_CATCH();
	{
		ErrorData  *error = attempt_failed(&attempt);

		if (error_is_transient(error->sqlerrcode) && error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE)
			ReThrowError(error);
		reason = error->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE ?
			pstrdup("The table exists there with another definition, and is in use, so that the two cannot be compared.") :
			psprintf("The table exists there, and cannot be compared with its definition: %s.", error->message);
	}
	PG_END_TRY();
	return reason;
}

static void
check_indexes(void *relid)
{
	Relation	copy = try_relation_open(*(Oid *) relid, AccessShareLock);

	if (copy == NULL)
		return;
	if (copy->rd_rel->relkind == RELKIND_RELATION)
		index_check_sample(copy);
	relation_close(copy, AccessShareLock);
}

char *
table_unfit_index_reason(const char *schema_name, const char *table_name)
{
	Oid			relid = relation_in_schema(schema_name, table_name);
	ErrorData  *error = OidIsValid(relid) ? attempt_try(check_indexes, &relid, false) : NULL;

	if (error != NULL && error_is_transient(error->sqlerrcode))
		ReThrowError(error);
	return error == NULL ? NULL :
		psprintf("An index of the table there fails where only pg_catalog is searched: %s.", error->message);
}

/* Only what makes that table is run, and none of it with more rights than its owner has. */
static void
run_definition(const IncomingTable *table, int parts)
{
	Oid			relid = relation_in_schema(table->schema_name, table->table_name);
	InternalIdentity saved;

	internal_identity_assume(&saved);
	if (!table->is_outdated && !table->is_kept)
		table_definition_run(table->definition, table->schema_name, table->table_name, parts);
	else if (table->is_outdated && (parts & DEFINITION_BASE) != 0)
		table_conform(relid, table->definition);
	else if ((parts & DEFINITION_LOCAL_PARTS) != 0 && table_definition_has_rules(table->definition))
	{
		bool		may_lose = table->is_outdated || table->may_lose_rules || table_is_left_copy(relid);

		if (table->is_kept)
			defined_table_align(relid, table->definition);	/* a column may get a sequence, with privileges */
		table_rules_take(relid, table->definition, may_lose ? RULE_LOSS_IS_LOGGED : RULE_LOSS_IS_REFUSED);
	}
	internal_identity_restore(&saved);
}

char *
table_unmakeable_reason(const IncomingTable *table, int parts)
{
	Attempt		attempt;
	char	   *volatile reason = NULL;

	attempt_begin(&attempt);
	PG_TRY();
	{
		char	   *made;

		run_definition(table, parts);
		made = table_shape(get_relname_relid(table->table_name, get_namespace_oid(table->schema_name, false)));
		if (made == NULL || !same_shape(table->shape, made))
			reason = psprintf("The table's definition gives a different structure there. %s", first_difference(table->shape, made ? made : ""));
		if (reason == NULL)
			attempt_keep(&attempt);
		else
			attempt_take_back(&attempt);
	}
	PG_CATCH();
	{
		ErrorData  *error = attempt_failed(&attempt);

		if (error->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE)
			ReThrowError(error);
		if (table->is_outdated)
			reason = error->sqlerrcode == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE || error->detail == NULL ?
				error->message : error->detail;
		else if ((table->is_kept || (parts & DEFINITION_PROTECTS_FUNCTIONS) != 0) &&
				 error->sqlerrcode == ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST && error->detail != NULL)
			reason = psprintf("%s Add them to the marked table, remove them there, or pass overwrite => true.", error->detail);
		else if (table->is_kept)
			reason = psprintf("The table exists there, and cannot take the rules: %s.", error->message);
		else
			reason = psprintf("The table cannot be created there: %s.", error->message);
	}
	PG_END_TRY();
	return reason;
}

/* One table may need the sequence of another, whatever the order in the list; so it is gone through until no more can be made. */
static char *
make_tables(List *tables, int parts, const IncomingTable **which)
{
	List	   *left = list_copy(tables);
	char	   *reason = NULL;

	while (left != NIL)
	{
		List	   *failed = NIL;
		ListCell   *cell;

		foreach(cell, left)
		{
			char	   *why_not = table_unmakeable_reason(lfirst(cell), parts);

			if (why_not == NULL)
				continue;
			if (failed == NIL)
			{
				reason = why_not;
				*which = lfirst(cell);
			}
			failed = lappend(failed, lfirst(cell));
		}
		if (list_length(failed) == list_length(left))
			return reason;
		left = failed;
	}
	return NULL;
}

/* ALTER SEQUENCE keeps a lock even after a rollback to a savepoint.  The initial sync would abort the join for it. */
static void
unlock_sequences(const List *sequences)
{
	ResourceOwner owner = CurrentResourceOwner;
	ListCell   *cell;

	if (sequences == NIL)
		return;
	CurrentResourceOwner = TopTransactionResourceOwner;
	foreach(cell, sequences)
		UnlockRelationOid(lfirst_oid(cell), RowExclusiveLock);
	CurrentResourceOwner = owner;
	ResetSequenceCaches();		/* which record those locks */
}

char *
tables_unmakeable_reason(List *tables, const IncomingTable **which)
{
	Attempt		attempt;
	List	   *locked;
	char	   *volatile reason = NULL;

	if (tables == NIL)
		return NULL;
	locked = sequences_locked_here();
	attempt_begin(&attempt);
	PG_TRY();
	{
		reason = make_tables(tables, DEFINITION_BASE, which);
		if (reason == NULL)
			reason = make_tables(tables, DEFINITION_LOCAL_PARTS, which);
	}
	PG_CATCH();
	{
		ReThrowError(attempt_failed(&attempt));
	}
	PG_END_TRY();
	attempt_take_back(&attempt);
	unlock_sequences(list_difference_oid(sequences_locked_here(), locked));
	return reason;
}

/* Makes it, and takes it back. */
static char *
try_definition(const IncomingTable *table, char **needs)
{
	Attempt		attempt;
	char	   *volatile reason = NULL;

	attempt_begin(&attempt);
	PG_TRY();
	{
		reason = table_unmakeable_reason(table, DEFINITION_BASE | DEFINITION_LOCAL_PARTS);
		if (reason == NULL)
			*needs = table_needs(relation_in_schema(table->schema_name, table->table_name));
	}
	PG_CATCH();
	{
		ReThrowError(attempt_failed(&attempt));
	}
	PG_END_TRY();
	attempt_take_back(&attempt);
	return reason;
}

static char *
unfit_reason(const IncomingTable *table, char **needs)
{
	char	   *reason = table_unfit_reason(table->schema_name, table->table_name, table->shape, NULL);

	if (reason != NULL)
		return reason;
	if (!table_exists(table->schema_name, table->table_name))
		return try_definition(table, needs);
	*needs = table_needs(relation_in_schema(table->schema_name, table->table_name));
	return table_differs_reason(table->schema_name, table->table_name, table->definition, true);
}

Datum
quorum_check_replicate(PG_FUNCTION_ARGS)
{
	IncomingTable table = {0};
	char	   *needs = NULL;
	char	   *reason;

	require_shared_state();
	for (int i = 0; i < 4; i++)
		if (PG_ARGISNULL(i))
			ereport(ERROR,
					(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
					 errmsg("arguments of quorum.check_replicate() must not be null")));
	table.schema_name = NameStr(*PG_GETARG_NAME(0));
	table.table_name = NameStr(*PG_GETARG_NAME(1));
	table.shape = text_to_cstring(PG_GETARG_TEXT_PP(2));
	table.definition = text_to_cstring(PG_GETARG_TEXT_PP(3));

	/* Whoever is changing some of what it needs is waited for, and may have changed it: then the second answer is the right one, and says what is missing. */
	reason = unfit_reason(&table, &needs);
	table_needs_hold(needs);
	if (reason == NULL ? needs != NULL : !table_exists(table.schema_name, table.table_name))
		reason = unfit_reason(&table, &needs);
	if (reason == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(reason));
}

/* LOCK TABLE would need a privilege on the table, which the role of a joining node may not have. */
Datum
quorum_hold_definition(PG_FUNCTION_ARGS)
{
	if (replicated_table_by_relid(PG_GETARG_OID(0)) != NULL)
		LockRelationOid(PG_GETARG_OID(0), AccessShareLock);
	PG_RETURN_VOID();
}
