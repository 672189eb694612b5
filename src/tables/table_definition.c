/*
 * table_definition.c
 *	  Runs the statements of a table's definition from another node.  See the header.
 *
 * Must never run anything but what makes that one table, nor any code in it as a superuser.
 *
 * The definition is a script of plain SQL, since older builds hand it to the server as it is.  Here its statements are taken one by one.  What depends on a role is
 * wrapped in DO there, of the form "IF EXISTS (SELECT FROM pg_catalog.pg_roles WHERE ...) THEN statement; END IF;".  The block is not run: the statements are taken
 * out of it, and those that name a role which does not exist here are left out.
 *
 * A foreign key is not checked, as with CREATE TABLE: the table is empty.  Else the server would plan a query on both tables, and compute their owners' expressions.
 *
 * Locks: what the statements take.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "commands/user.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/parsenodes.h"
#include "tcop/dest.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/util/compat.h"
#include "base/util/fixed_settings.h"
#include "base/util/owner_rights.h"
#include "base/util/run_sql.h"
#include "tables/table_definition.h"

#define ORDINARY_ROLE "rolsuper"	/* stands in the condition if the role must be no superuser here, because it is none there */

typedef struct Statement
{
	Node	   *node;
	bool		wants_ordinary_role;
} Statement;

typedef struct Making
{
	List	   *statements;
	RangeVar   *table;
	const char *owner;
} Making;

/* ---- taking the script apart ---- */

pg_noreturn static void
refuse(const char *what)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("malformed definition of a table: %s", what)));
}

/* Up to the character or the word outside of quotes; NULL: it does not come.  What quoted texts hold is doubled quotes and pairs of backslashes. */
static const char *
find_outside_quotes(const char *text, const char *wanted)
{
	char		quote = '\0';

	for (; *text != '\0'; text++)
	{
		if (quote != '\0')
			quote = *text == quote ? '\0' : quote;
		else if (strncmp(text, wanted, strlen(wanted)) == 0)
			return text;
		else if (*text == '\'' || *text == '"')
			quote = *text;
	}
	return NULL;
}

static const char *
skip_word(const char *text, const char *word)
{
	text += strspn(text, " \t\n");
	if (strncmp(text, word, strlen(word)) != 0)
		return text;
	text += strlen(word);
	return text + strspn(text, " \t\n");
}

static void add_statements(List **statements, const char *script, bool wants_ordinary_role);

/* One piece of a block, without its semicolon. */
static void
add_part_of_block(List **statements, const char *part)
{
	bool		wants_ordinary_role = false;

	part = skip_word(part, "BEGIN");
	if (strncmp(part, "IF EXISTS (", strlen("IF EXISTS (")) == 0)
	{
		const char *then = find_outside_quotes(part, " THEN ");
		const char *mark = find_outside_quotes(part, ORDINARY_ROLE);

		if (then == NULL)
			refuse("a condition without a statement");
		wants_ordinary_role = mark != NULL && mark < then;
		part = then + strlen(" THEN ");
	}
	part += strspn(part, " \t\n");
	if (*part != '\0' && strcmp(part, "END IF") != 0 && strcmp(part, "END") != 0)
		add_statements(statements, part, wants_ordinary_role);
}

static void
add_statements_of_block(List **statements, const DoStmt *block)
{
	const char *text;

	if (list_length(block->args) != 1 || strcmp(linitial_node(DefElem, block->args)->defname, "as") != 0)
		refuse("an unknown block");
	text = strVal(linitial_node(DefElem, block->args)->arg);
	while (text != NULL && *text != '\0')
	{
		const char *end = find_outside_quotes(text, ";");

		add_part_of_block(statements, end != NULL ? pnstrdup(text, end - text) : text);
		text = end != NULL ? end + 1 : NULL;
	}
}

static void
add_statements(List **statements, const char *script, bool wants_ordinary_role)
{
	ListCell   *cell;

	foreach(cell, pg_parse_query(script))
	{
		Node	   *node = lfirst_node(RawStmt, cell)->stmt;
		Statement  *statement;

		if (IsA(node, DoStmt))
		{
			add_statements_of_block(statements, (DoStmt *) node);
			continue;
		}
		statement = palloc(sizeof(Statement));
		statement->node = node;
		statement->wants_ordinary_role = wants_ordinary_role;
		*statements = lappend(*statements, statement);
	}
}

/* ---- roles ---- */

/* NULL: it is none that changes the owner. */
static AlterTableCmd *
change_of_owner(const Statement *statement)
{
	AlterTableStmt *alter = (AlterTableStmt *) statement->node;

	if (!IsA(statement->node, AlterTableStmt) || list_length(alter->cmds) != 1 ||
		linitial_node(AlterTableCmd, alter->cmds)->subtype != AT_ChangeOwner)
		return NULL;
	return linitial_node(AlterTableCmd, alter->cmds);
}

/* A role of the same name that is a superuser here, and none at the origin, is somebody else: code of the one must not run as the other. */
static bool
role_is_here(const char *name, bool wants_ordinary_role)
{
	Oid			role = get_role_oid(name, true);

	return OidIsValid(role) && !(wants_ordinary_role && superuser_arg(role));
}

static const char *
owner_of(List *statements)
{
	ListCell   *cell;

	foreach(cell, statements)
	{
		Statement  *statement = lfirst(cell);
		AlterTableCmd *command = change_of_owner(statement);

		if (command != NULL && command->newowner->rolename != NULL &&
			role_is_here(command->newowner->rolename, statement->wants_ordinary_role))
			return command->newowner->rolename;
	}
	return NOBODY_ROLE;
}

Oid
owner_of_relation(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	Oid			owner;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for relation %u", relid);
	owner = ((Form_pg_class) GETSTRUCT(tuple))->relowner;
	ReleaseSysCache(tuple);
	return owner;
}

/* Made when it is needed first. */
static Oid
role_of_owner(const char *name)
{
	if (strcmp(name, NOBODY_ROLE) == 0 && !OidIsValid(get_role_oid(NOBODY_ROLE, true)))
	{
		CreateRoleStmt *statement = makeNode(CreateRoleStmt);

		statement->stmt_type = ROLESTMT_ROLE;
		statement->role = pstrdup(NOBODY_ROLE);
		(void) CreateRole(NULL, statement);
		CommandCounterIncrement();
	}
	return get_role_oid(name, false);
}

Oid
role_of_nobody(void)
{
	return role_of_owner(NOBODY_ROLE);
}

/* ---- running them ---- */

static bool
is_table(const RangeVar *relation, const RangeVar *table)
{
	return relation != NULL && relation->schemaname != NULL && strcmp(relation->schemaname, table->schemaname) == 0 &&
		strcmp(relation->relname, table->relname) == 0;
}

/* By CREATE SEQUENCE, or with a column that is GENERATED AS IDENTITY: then it belongs to the table by now. */
static bool
is_made_sequence(const RangeVar *sequence, const Making *making)
{
	Oid			relid = RangeVarGetRelid(sequence, NoLock, true);
	Oid			table = RangeVarGetRelid(making->table, NoLock, true);
	Oid			owning_table;
	int32		column;
	ListCell   *cell;

	foreach(cell, making->statements)
	{
		Node	   *node = ((Statement *) lfirst(cell))->node;

		if (IsA(node, CreateSeqStmt) && equal(((CreateSeqStmt *) node)->sequence, sequence))
			return true;
	}
	return OidIsValid(relid) && OidIsValid(table) &&
		(sequenceIsOwned(relid, DEPENDENCY_INTERNAL, &owning_table, &column) ||
		 sequenceIsOwned(relid, DEPENDENCY_AUTO, &owning_table, &column)) && owning_table == table;
}

static bool
is_comment_on(const CommentStmt *comment, const RangeVar *table)
{
	List	   *names = (List *) comment->object;

	return (comment->objtype == OBJECT_TABLE || comment->objtype == OBJECT_COLUMN) && list_length(names) >= 2 &&
		strcmp(strVal(linitial(names)), table->schemaname) == 0 && strcmp(strVal(lsecond(names)), table->relname) == 0;
}

static bool
is_grant_on(const GrantStmt *grant, const Making *making)
{
	ListCell   *cell;

	if (!grant->is_grant || grant->targtype != ACL_TARGET_OBJECT || (grant->objtype != OBJECT_TABLE && grant->objtype != OBJECT_SEQUENCE))
		return false;
	foreach(cell, grant->objects)
		if (!is_table(lfirst_node(RangeVar, cell), making->table) && !is_made_sequence(lfirst_node(RangeVar, cell), making))
			return false;
	return true;
}

static bool
makes_table(Node *statement, const Making *making)
{
	const RangeVar *table = making->table;

	switch (nodeTag(statement))
	{
		case T_CreateStmt:
			return is_table(((CreateStmt *) statement)->relation, table);
		case T_AlterTableStmt:
			return is_table(((AlterTableStmt *) statement)->relation, table);
		case T_IndexStmt:
			return is_table(((IndexStmt *) statement)->relation, table);
		case T_CreateTrigStmt:
			return is_table(((CreateTrigStmt *) statement)->relation, table);
		case T_CreatePolicyStmt:
			return is_table(((CreatePolicyStmt *) statement)->table, table);
		case T_CreateSchemaStmt:
			return strcmp(((CreateSchemaStmt *) statement)->schemaname, table->schemaname) == 0 &&
				((CreateSchemaStmt *) statement)->schemaElts == NIL;
		case T_CreateSeqStmt:
			return true;
		case T_AlterSeqStmt:
			return is_made_sequence(((AlterSeqStmt *) statement)->sequence, making);
		case T_CommentStmt:
			return is_comment_on(((CommentStmt *) statement), table);
		case T_GrantStmt:
			return is_grant_on((GrantStmt *) statement, making);
		default:
			return false;
	}
}

/* That there is a row without its counterpart is looked for where the rows are written. */
static void
skip_check_of_foreign_keys(const AlterTableStmt *statement)
{
	ListCell   *cell;

	foreach(cell, statement->cmds)
	{
		AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);

		if (command->subtype == AT_AddConstraint && castNode(Constraint, command->def)->contype == CONSTR_FOREIGN)
			castNode(Constraint, command->def)->skip_validation = true;
	}
}

static void
run(Node *statement)
{
	PlannedStmt *wrapper = makeNode(PlannedStmt);

	if (IsA(statement, AlterTableStmt))
		skip_check_of_foreign_keys((AlterTableStmt *) statement);
	wrapper->commandType = CMD_UTILITY;
	wrapper->canSetTag = false;
	wrapper->utilityStmt = statement;
	wrapper->stmt_location = -1;
	PushActiveSnapshot(GetTransactionSnapshot());
	ProcessUtility(wrapper, "definition of a replicated table", false, PROCESS_UTILITY_QUERY, NULL, NULL, None_Receiver, NULL);
	PopActiveSnapshot();
	CommandCounterIncrement();
}

/* Those that exist here. */
static bool
find_grantees(GrantStmt *grant)
{
	List	   *found = NIL;
	ListCell   *cell;

	foreach(cell, grant->grantees)
	{
		RoleSpec   *role = lfirst_node(RoleSpec, cell);

		if (role->roletype != ROLESPEC_CSTRING || OidIsValid(get_role_oid(role->rolename, true)))
			found = lappend(found, role);
	}
	grant->grantees = found;
	return found != NIL;
}

/* What ALTER DEFAULT PRIVILEGES of this server has given to others with the table and its sequences. */
static void
take_default_privileges_back(const RangeVar *table)
{
	Oid			type = OIDOID;
	Datum		relid = ObjectIdGetDatum(RangeVarGetRelid(table, NoLock, false));
	SqlResult	result;

	result = sql_execute("SELECT string_agg(format('REVOKE ALL ON %s %s FROM %s CASCADE', kind, name, roles), '; ') FROM ("
						 "SELECT CASE c.relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END AS kind, c.oid::regclass AS name,"
						 " string_agg(DISTINCT CASE g.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(g.grantee)) END, ', ') AS roles"
						 " FROM pg_class c CROSS JOIN aclexplode(c.relacl) g WHERE g.grantee <> c.relowner AND (c.oid = $1 OR c.oid IN"
						 " (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND refclassid = 'pg_class'::regclass"
						 " AND refobjid = $1 AND deptype IN ('a', 'i'))) GROUP BY c.oid, c.relkind) AS given",
						 (SqlOptions) {.row_limit = 1, .parameters = {1, &type, &relid}});
	if (sql_text(&result, 0, 0) != NULL)
		run_sql(sql_text(&result, 0, 0));
}

static void
set_owner(RangeVar *table, const char *owner)
{
	AlterTableStmt *statement = makeNode(AlterTableStmt);
	AlterTableCmd *command = makeNode(AlterTableCmd);

	command->subtype = AT_ChangeOwner;
	command->newowner = makeNode(RoleSpec);
	command->newowner->roletype = ROLESPEC_CSTRING;
	command->newowner->rolename = pstrdup(owner);
	command->newowner->location = -1;
	statement->relation = table;
	statement->cmds = list_make1(command);
	statement->objtype = OBJECT_TABLE;
	run((Node *) statement);
}

static void
grant_privileges(const Making *making)
{
	ListCell   *cell;

	take_default_privileges_back(making->table);
	foreach(cell, making->statements)
	{
		Statement  *statement = lfirst(cell);

		if (!IsA(statement->node, GrantStmt))
			continue;
		if (!makes_table(statement->node, making))
			refuse("it gives privileges for something else");
		if (find_grantees((GrantStmt *) statement->node))
			run(statement->node);
	}
}

static void
make_table(void *argument)
{
	const Making *making = argument;
	ListCell   *cell;

	foreach(cell, making->statements)
	{
		Statement  *statement = lfirst(cell);

		if (IsA(statement->node, VariableSetStmt) || IsA(statement->node, GrantStmt))
			continue;
		if (!makes_table(statement->node, making))
			refuse("it contains a statement that is not needed to create the table");
		if (change_of_owner(statement) != NULL)
			set_owner(making->table, making->owner);	/* before there are indexes, which the server builds as the owner */
		else
			run(statement->node);
	}
}

static void
read_definition(Making *making, const char *definition, char *schema_name, char *table_name)
{
	memset(making, 0, sizeof(Making));
	making->table = makeRangeVar(schema_name, table_name, -1);
	add_statements(&making->statements, definition, false);
	making->owner = owner_of(making->statements);
}

void
table_definition_run(const char *definition, const char *schema_name, const char *table_name)
{
	int			level = NewGUCNestLevel();
	Making		making;

	fix_text_settings();
	read_definition(&making, definition, pstrdup(schema_name), pstrdup(table_name));
	owner_rights_watch(role_of_owner(making.owner), make_table, &making);
	grant_privileges(&making);
	AtEOXact_GUC(true, level);
}

char *
table_definition_owner(const char *definition)
{
	Making		making;

	read_definition(&making, definition, NULL, NULL);
	return pstrdup(making.owner);
}

void
table_definition_hand_over(Oid relid, const char *definition)
{
	int			level = NewGUCNestLevel();
	Making		making;

	fix_text_settings();
	read_definition(&making, definition, get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid));
	if (role_of_owner(making.owner) != owner_of_relation(relid))
	{
		set_owner(making.table, making.owner);
		grant_privileges(&making);
	}
	AtEOXact_GUC(true, level);
}
