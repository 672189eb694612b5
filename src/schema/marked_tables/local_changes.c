/*
 * local_changes.c
 *	  See local_changes.h.
 *
 * Names are looked up before the statement, which may drop what they name, and without a lock.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/extension.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/run_sql.h"
#include "schema/marked_tables/local_changes.h"
#include "schema/marked_tables/table_ddl.h"
#include "schema/marked_tables/table_statements.h"

/* The marked table that the relation is, or whose index or sequence it is; else InvalidOid. */
static Oid
table_of(const RangeVar *name)
{
	Oid			relid;
	int32		column;

	if (name == NULL)
		return InvalidOid;

	/* Unlike RangeVarGetRelid(), this leaves all errors to the statement. */
	relid = name->schemaname == NULL ? RelnameGetRelid(name->relname) :
		get_relname_relid(name->relname, get_namespace_oid(name->schemaname, true));
	if (get_rel_relkind(relid) == RELKIND_INDEX)
		relid = IndexGetRelation(relid, true);
	else if (get_rel_relkind(relid) == RELKIND_SEQUENCE && !sequenceIsOwned(relid, DEPENDENCY_AUTO, &relid, &column))
		(void) sequenceIsOwned(relid, DEPENDENCY_INTERNAL, &relid, &column);
	return relation_is_marked(relid) ? relid : InvalidOid;
}

/* For an object as DROP and COMMENT name it. */
static Oid
table_of_object(ObjectType type, Node *object)
{
	bool		is_part = type == OBJECT_COLUMN || type == OBJECT_TABCONSTRAINT || type == OBJECT_TRIGGER || type == OBJECT_POLICY;
	List	   *names = is_part || type == OBJECT_TABLE || type == OBJECT_INDEX ? castNode(List, object) : NIL;
	int			count = list_length(names) - is_part;

	return count >= 1 && count <= 3 ? table_of(makeRangeVarFromNameList(list_truncate(list_copy(names), count))) : InvalidOid;
}

static const char *searched_schema;
static Oid	found_table;

static void
note_if_in_schema(Oid relid)
{
	if (relation_is_marked(relid) && get_rel_namespace(relid) == get_namespace_oid(searched_schema, true))
		found_table = relid;
}

static Oid
table_of_grant(const GrantStmt *grant, Node *object)
{
	if (grant->targtype == ACL_TARGET_OBJECT)
		return table_of(castNode(RangeVar, object));
	searched_schema = strVal(object);
	found_table = InvalidOid;
	replicated_tables_visit(note_if_in_schema);
	return found_table;
}

/* One of the marked tables whose local parts the statement changes, or InvalidOid. */
static Oid
changed_table(Node *node)
{
	const GrantStmt *grant = (GrantStmt *) node;
	const DropStmt *drop = (DropStmt *) node;
	Oid			relid = InvalidOid;

	/* DROP INDEX counts as shared whatever the index is. */
	if (!IsA(node, DropStmt) && table_statement_classify(node).scope != TABLE_LOCAL)
		return InvalidOid;
	switch (nodeTag(node))
	{
		case T_AlterTableStmt:
			return table_of(((AlterTableStmt *) node)->relation);
		case T_RenameStmt:
			return table_of(((RenameStmt *) node)->relation);
		case T_IndexStmt:
			return table_of(((IndexStmt *) node)->relation);
		case T_CreateTrigStmt:
			return table_of(((CreateTrigStmt *) node)->relation);
		case T_CreatePolicyStmt:
			return table_of(((CreatePolicyStmt *) node)->table);
		case T_AlterPolicyStmt:
			return table_of(((AlterPolicyStmt *) node)->table);
		case T_AlterSeqStmt:
			return table_of(((AlterSeqStmt *) node)->sequence);
		case T_CommentStmt:
			return table_of_object(((CommentStmt *) node)->objtype, ((CommentStmt *) node)->object);
		case T_GrantStmt:
			if (grant->objtype == OBJECT_TABLE || grant->objtype == OBJECT_SEQUENCE)
				for (int i = 0; i < list_length(grant->objects) && !OidIsValid(relid); i++)
					relid = table_of_grant(grant, list_nth(grant->objects, i));
			return relid;
		case T_DropStmt:
			for (int i = 0; i < list_length(drop->objects) && !OidIsValid(relid); i++)
				relid = table_of_object(drop->removeType, list_nth(drop->objects, i));
			return OidIsValid(relid) && table_ddl_targets(node) == NIL ? relid : InvalidOid;
		default:
			return InvalidOid;
	}
}

void
local_changes_utility(UtilityCall *call)
{
	/* With quorum.ddl set to "local", the user has asked for just that. */
	bool		is_users = call->context != PROCESS_UTILITY_SUBCOMMAND && !am_apply_worker && !sql_is_running() &&
		!creating_extension && quorum_ddl != DDL_LOCAL && IsTransactionState();
	Oid			relid = is_users ? changed_table(call->statement->utilityStmt) : InvalidOid;

	utility_goes_on(call);
	if (OidIsValid(relid) && get_rel_name(relid) != NULL && get_rel_namespace(relid) != get_namespace_oid("quorum", true))
		ereport(NOTICE,
				(errmsg("statement changed replicated table \"%s\" on this node only", get_rel_name(relid)),
				 errhint("Repeat it on the other nodes, unless they are meant to differ.")));
}
