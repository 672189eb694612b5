/*
 * extension_members.c
 *	  Copies the members of extensions as they are; see the header.
 *
 * Processes: the donor's backend and that of its pg_dump; the apply worker.
 *
 * Locks: those of the statements that are run.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "commands/policy.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_func.h"
#include "parser/parse_type.h"
#include "rewrite/rewriteSupport.h"
#include "tcop/tcopprot.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "base/catalog/local_objects.h"
#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "schema/common/schema_script.h"
#include "schema/extensions/extension_members.h"

#define MARK "extension member"

/* The members that pg_dump is to print.  definitions.c describes the same ones in full. */
#define WITH_MEMBERS \
	"WITH object (classid, objid, nsp, owner, acl, keyword) AS (" \
	" SELECT tableoid, oid, relnamespace, relowner, relacl," \
	"  CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END FROM pg_class" \
	" UNION ALL SELECT tableoid, oid, pronamespace, proowner, proacl, 'ROUTINE' FROM pg_proc" \
	"  WHERE prolang NOT IN (SELECT oid FROM pg_language WHERE lanname IN ('internal', 'c'))" \
	" UNION ALL SELECT tableoid, oid, typnamespace, typowner, typacl, 'TYPE' FROM pg_type" \
	"  WHERE typtype IN ('d', 'e') OR typrelid IN (SELECT oid FROM pg_class WHERE relkind = 'c')" \
	" UNION ALL SELECT tableoid, oid, oid, nspowner, nspacl, 'SCHEMA' FROM pg_namespace)," \
	" member AS (SELECT o.*, e.extname FROM object AS o JOIN pg_depend AS d USING (classid, objid)" \
	"  JOIN pg_extension AS e ON e.oid = d.refobjid JOIN pg_namespace AS n ON n.oid = o.nsp" \
	"  WHERE d.deptype = 'e' AND e.extname <> 'pg_quorum' AND n.nspname !~ '^pg_'" \
	"  AND n.nspname NOT IN ('quorum', 'information_schema')" \
	"  AND NOT EXISTS (SELECT FROM pg_seclabel WHERE provider = '" LOCAL_OBJECT_PROVIDER "'" \
	"   AND (classoid, objoid) IN ((o.classid, o.objid), (n.tableoid, n.oid), (n.tableoid, e.extnamespace)))) "

/* ---- the node that is dumped ---- */

/* How pg_dump 15 to 18 asks for the members.  It has no option to print them. */
#define MEMBERSHIP_QUERY \
	"SELECT classid, objid, refobjid FROM pg_depend WHERE refclassid = 'pg_extension'::regclass" \
	" AND deptype = 'e' "

static const char other_members_query[] =
	WITH_MEMBERS MEMBERSHIP_QUERY
	"AND (classid, objid) NOT IN (SELECT classid, objid FROM member) ORDER BY 3";

Query *
extension_members_before_planning(Query *query, const char *text)
{
	RawStmt    *replacement;

	if (text == NULL || strcmp(text, MEMBERSHIP_QUERY "ORDER BY 3") != 0 ||
		GetConfigOption(DUMP_MEMBERS_SETTING, true, false) == NULL ||
		strcmp(application_name, DUMP_APPLICATION_NAME) != 0 || !superuser())
		return query;
	replacement = linitial(pg_parse_query(other_members_query));
	return linitial(pg_analyze_and_rewrite_fixedparams(replacement, other_members_query, NULL, 0, NULL));
}

/*
 * pg_dump prints only the privileges that a member has gained since it became one.  Those from before
 * are granted here.  Privileges from other grantors than the owner are left to pg_dump.
 */
static const char statements_query[] =
	WITH_MEMBERS
	"SELECT coalesce(string_agg(line, E'\\n' ORDER BY line COLLATE \"C\"), '') FROM ("
	"SELECT format('SELECT ''" MARK "'', %L, %L, %L, %L;', extname, a.type, a.object_names, a.object_args)"
	" FROM member, pg_identify_object_as_address(classid, objid, 0) AS a"
	" UNION ALL SELECT format('GRANT %s ON %s %s TO %s%s;', p.privilege_type, keyword, o.identity,"
	"  CASE p.grantee WHEN 0 THEN 'PUBLIC' ELSE p.grantee::regrole::text END,"
	"  CASE WHEN p.is_grantable THEN ' WITH GRANT OPTION' END)"
	" FROM member, pg_identify_object(classid, objid, 0) AS o, aclexplode(acl) AS p"
	" WHERE p.grantor = owner AND p.grantee <> owner"
	" UNION ALL SELECT format('REVOKE ALL ON %s %s FROM PUBLIC;', keyword, o.identity)"
	" FROM member, pg_identify_object(classid, objid, 0) AS o"
	" WHERE keyword IN ('ROUTINE', 'TYPE') AND acl IS NOT NULL"
	"  AND NOT EXISTS (SELECT FROM aclexplode(acl) WHERE grantee = 0)) AS lines (line)";

char *
extension_members_statements(void)
{
	return internal_query_value(statements_query, 0, NULL, NULL);
}

/* ---- statements for objects that exist ---- */

void
extension_members_begin(MemberCopy *copy, bool is_same_major)
{
	*copy = (MemberCopy) {is_same_major, internal_query_oids("SELECT oid FROM pg_extension"), NIL};
}

static bool
is_member(Oid class_id, Oid object_id)
{
	return OidIsValid(object_id) && OidIsValid(getExtensionOfObject(class_id, object_id));
}

/* Returns whether the object is a member, and then notes that the donor has it too. */
static bool
note_if_member(MemberCopy *copy, Oid class_id, Oid object_id)
{
	ObjectAddress *object;

	if (!is_member(class_id, object_id))
		return false;
	object = palloc(sizeof(ObjectAddress));
	ObjectAddressSet(*object, class_id, object_id);
	copy->defined = lappend(copy->defined, object);
	return true;
}

static Oid
find_relation(const RangeVar *name)
{
	return RangeVarGetRelid(name, NoLock, true);
}

static Node *
unless_relation_exists(MemberCopy *copy, Node *statement, const RangeVar *name)
{
	return note_if_member(copy, RelationRelationId, find_relation(name)) ? NULL : statement;
}

static Node *
unless_type_exists(MemberCopy *copy, Node *statement, List *names)
{
	Oid			type = LookupTypeNameOid(NULL, makeTypeNameFromNameList(names), true);

	return note_if_member(copy, TypeRelationId, type) ? NULL : statement;
}

static Oid
find_sibling(Oid relid, const char *name, bool missing_ok)
{
	return get_relname_relid(name, get_rel_namespace(relid));
}

/* For a constraint, index, trigger, rule or policy. */
static Node *
unless_part_exists(Node *statement, const RangeVar *table, const char *name,
				   Oid (*find) (Oid relid, const char *name, bool missing_ok))
{
	Oid			relid = find_relation(table);

	return name != NULL && is_member(RelationRelationId, relid) && OidIsValid(find(relid, name, true)) ?
		NULL : statement;
}

static void
add_command(AlterTableStmt *alter, AlterTableType type, Node *definition)
{
	AlterTableCmd *command = makeNode(AlterTableCmd);

	command->subtype = type;
	command->def = definition;
	alter->cmds = lappend(alter->cmds, command);
}

/* Adds the columns, CHECK constraints and options that the table lacks. */
static Node *
fit_table(MemberCopy *copy, CreateStmt *create)
{
	Oid			relid = find_relation(create->relation);
	AlterTableStmt *alter;
	ListCell   *cell;

	if (!note_if_member(copy, RelationRelationId, relid))
		return (Node *) create;
	alter = makeNode(AlterTableStmt);
	alter->relation = create->relation;
	alter->objtype = OBJECT_TABLE;
	foreach(cell, create->tableElts)
	{
		Node	   *element = lfirst(cell);

		if (IsA(element, ColumnDef) && get_attnum(relid, ((ColumnDef *) element)->colname) == InvalidAttrNumber)
			add_command(alter, AT_AddColumn, element);
		else if (IsA(element, Constraint) && ((Constraint *) element)->contype == CONSTR_CHECK &&
				 unless_part_exists(element, create->relation, ((Constraint *) element)->conname,
									get_relation_constraint_oid) != NULL)
			add_command(alter, AT_AddConstraint, element);
	}
	if (create->options != NIL)
		add_command(alter, AT_SetRelOptions, (Node *) create->options);
	return alter->cmds != NIL ? (Node *) alter : NULL;
}

static Node *
fit_sequence(MemberCopy *copy, CreateSeqStmt *create)
{
	AlterSeqStmt *alter;

	if (!note_if_member(copy, RelationRelationId, find_relation(create->sequence)))
		return (Node *) create;
	alter = makeNode(AlterSeqStmt);
	alter->sequence = create->sequence;
	alter->options = create->options;
	return (Node *) alter;
}

static Node *
fit_function(MemberCopy *copy, CreateFunctionStmt *create)
{
	ObjectWithArgs *signature = makeNode(ObjectWithArgs);
	ListCell   *cell;

	signature->objname = create->funcname;
	foreach(cell, create->parameters)
	{
		FunctionParameter *parameter = lfirst_node(FunctionParameter, cell);

		if (parameter->mode == FUNC_PARAM_OUT || parameter->mode == FUNC_PARAM_TABLE)
			continue;
		signature->objargs = lappend(signature->objargs, parameter->argType);
		signature->objfuncargs = lappend(signature->objfuncargs, parameter);
	}
	if (!note_if_member(copy, ProcedureRelationId,
						LookupFuncWithArgs(create->is_procedure ? OBJECT_PROCEDURE : OBJECT_FUNCTION,
										   signature, true)))
		return (Node *) create;
	create->replace = true;
	return copy->is_same_major ? (Node *) create : NULL;
}

/* pg_dump prints one command in each statement.  Those that are not listed can be repeated. */
static Node *
fit_alteration(MemberCopy *copy, AlterTableStmt *alter)
{
	const AlterTableCmd *command = linitial_node(AlterTableCmd, alter->cmds);
	Oid			relid = find_relation(alter->relation);

	if (command->subtype == AT_AddConstraint)
		return unless_part_exists((Node *) alter, alter->relation,
								  castNode(Constraint, command->def)->conname, get_relation_constraint_oid);
	if (!is_member(RelationRelationId, relid))
		return (Node *) alter;
	if (command->subtype == AT_AttachPartition &&
		get_rel_relispartition(find_relation(castNode(PartitionCmd, command->def)->name)))
		return NULL;
	if (command->subtype == AT_AddIdentity)
	{
		ListCell   *cell;

		foreach(cell, castNode(Constraint, command->def)->options)
			if (strcmp(lfirst_node(DefElem, cell)->defname, "sequence_name") == 0)
				return unless_relation_exists(copy, (Node *) alter,
											  makeRangeVarFromNameList((List *) lfirst_node(DefElem, cell)->arg));
	}
	return (Node *) alter;
}

static Node *
fit_domain_constraint(AlterDomainStmt *alter)
{
	Oid			type = LookupTypeNameOid(NULL, makeTypeNameFromNameList(alter->typeName), true);

	return alter->def != NULL && IsA(alter->def, Constraint) && is_member(TypeRelationId, type) &&
		OidIsValid(get_domain_constraint_oid(type, ((Constraint *) alter->def)->conname, true)) ?
		NULL : (Node *) alter;
}

Node *
extension_members_adapt(MemberCopy *copy, Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_CreateSchemaStmt:
			(void) note_if_member(copy, NamespaceRelationId,
								  get_namespace_oid(((CreateSchemaStmt *) statement)->schemaname, true));
			return statement;
		case T_CreateStmt:
			return fit_table(copy, (CreateStmt *) statement);
		case T_CreateSeqStmt:
			return fit_sequence(copy, (CreateSeqStmt *) statement);
		case T_CreateFunctionStmt:
			return fit_function(copy, (CreateFunctionStmt *) statement);
		case T_AlterTableStmt:
			return fit_alteration(copy, (AlterTableStmt *) statement);
		case T_AlterDomainStmt:
			return fit_domain_constraint((AlterDomainStmt *) statement);
		case T_CreateForeignTableStmt:
			return unless_relation_exists(copy, statement, ((CreateStmt *) statement)->relation);
		case T_CreateTableAsStmt:
			return unless_relation_exists(copy, statement, ((CreateTableAsStmt *) statement)->into->rel);
		case T_ViewStmt:
			return unless_relation_exists(copy, statement, ((ViewStmt *) statement)->view);
		case T_CreateEnumStmt:
			return unless_type_exists(copy, statement, ((CreateEnumStmt *) statement)->typeName);
		case T_CreateDomainStmt:
			return unless_type_exists(copy, statement, ((CreateDomainStmt *) statement)->domainname);
		case T_CompositeTypeStmt:
			return unless_type_exists(copy, statement,
									  list_make2(makeString(((CompositeTypeStmt *) statement)->typevar->schemaname),
												 makeString(((CompositeTypeStmt *) statement)->typevar->relname)));
		case T_IndexStmt:
			return unless_part_exists(statement, ((IndexStmt *) statement)->relation,
									  ((IndexStmt *) statement)->idxname, find_sibling);
		case T_CreateTrigStmt:
			return unless_part_exists(statement, ((CreateTrigStmt *) statement)->relation,
									  ((CreateTrigStmt *) statement)->trigname, get_trigger_oid);
		case T_RuleStmt:
			return unless_part_exists(statement, ((RuleStmt *) statement)->relation,
									  ((RuleStmt *) statement)->rulename, get_rewrite_oid);
		case T_CreatePolicyStmt:
			return unless_part_exists(statement, ((CreatePolicyStmt *) statement)->table,
									  ((CreatePolicyStmt *) statement)->policy_name, get_relation_policy_oid);
		case T_CreateStatsStmt:
			if (OidIsValid(get_statistics_object_oid(((CreateStatsStmt *) statement)->defnames, true)) &&
				is_member(RelationRelationId, find_relation(linitial(((CreateStatsStmt *) statement)->relations))))
				return NULL;
			return statement;
		default:
			return statement;
	}
}

/* ---- membership ---- */

/*
 * $1 has four texts for each of the donor's members.  Returns the object, whether only this node has it
 * as a member (these come first), whether the donor lists its extension, and the statement.
 */
static const char changes_query[] =
	WITH_MEMBERS ", wanted AS (SELECT m[1]::name AS extname, a.classid, a.objid"
	" FROM (SELECT array_agg(v ORDER BY i) FROM unnest($1) WITH ORDINALITY AS u (v, i)"
	"  GROUP BY (i - 1) / 4) AS marks (m),"
	" pg_get_object_address(m[2], m[3]::text[], m[4]::text[]) AS a)"
	" SELECT classid, objid, member.nsp IS NOT NULL, extname IN (SELECT extname FROM wanted),"
	"  format('ALTER EXTENSION %I %s %s %s', extname, CASE WHEN member.nsp IS NULL THEN 'ADD' ELSE 'DROP' END,"
	"   o.type, o.identity)"
	" FROM wanted FULL JOIN member USING (extname, classid, objid), pg_identify_object(classid, objid, 0) AS o"
	" WHERE (member.nsp IS NULL OR wanted.objid IS NULL) ORDER BY 3 DESC";

static bool
is_defined(const MemberCopy *copy, const ObjectAddress *object)
{
	ListCell   *cell;

	foreach(cell, copy->defined)
		if (((ObjectAddress *) lfirst(cell))->classId == object->classId &&
			((ObjectAddress *) lfirst(cell))->objectId == object->objectId)
			return true;
	return false;
}

static Datum
marked_members(const List *selects)
{
	ArrayBuildState *texts = initArrayResult(TEXTOID, CurrentMemoryContext, false);
	ListCell   *cell;

	foreach(cell, selects)
	{
		List	   *strings = selected_strings(lfirst_node(RawStmt, cell)->stmt);

		if (list_length(strings) == 5 && strcmp(linitial(strings), MARK) == 0)
			for (int i = 1; i < 5; i++)
				accumArrayResult(texts, CStringGetTextDatum(list_nth(strings, i)), false, TEXTOID,
								 CurrentMemoryContext);
	}
	return makeArrayResult(texts, CurrentMemoryContext);
}

void
extension_members_finish(const MemberCopy *copy, const List *selects)
{
	Oid			type = TEXTARRAYOID;
	Datum		members = marked_members(selects);
	List	   *rows = internal_query_texts(changes_query, 1, &type, &members);
	ObjectAddresses *obsolete = new_object_addresses();

	for (int i = 0; i < list_length(rows); i += 5)
	{
		ObjectAddress object = {atooid(list_nth(rows, i)), atooid(list_nth(rows, i + 1)), 0};
		bool		is_surplus = ((char *) list_nth(rows, i + 2))[0] == 't';
		bool		donor_has_extension = ((char *) list_nth(rows, i + 3))[0] == 't';

		/* The donor has dropped this object, unless the script of its major version never made it. */
		if (is_surplus && !is_defined(copy, &object))
		{
			bool		is_old = list_member_oid(copy->old_extensions,
												 getExtensionOfObject(object.classId, object.objectId));

			if (!copy->is_same_major || (is_old && !donor_has_extension))
				continue;

			/* An old extension may have kept the object, whose statements are then not in the script. */
			if (!is_old)
				add_exact_object_address(&object, obsolete);
		}
		internal_query_run(list_nth(rows, i + 4));
		CommandCounterIncrement();
	}
	performMultipleDeletions(obsolete, DROP_RESTRICT, PERFORM_DELETION_QUIETLY);
	CommandCounterIncrement();
}
