/*
 * type_oids.c
 *	  The same OIDs of types and enum labels on all nodes; see the header.
 *
 * Process: client backends list OIDs, apply workers assign them.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_type.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "schema/common/schema_script.h"
#include "schema/types/type_oids.h"
#include "schema/types/type_renumber.h"

#define MARK "type OIDs"

/* The OIDs of a type in the order of the statement.  One CREATE makes those before OID_OF_BASE. */
enum
{
	OID_OF_TYPE,
	OID_OF_ARRAY,
	OID_OF_MULTIRANGE,
	OID_OF_MULTIRANGE_ARRAY,
	OID_OF_BASE,				/* of a domain or a range */
	OIDS_OF_TYPE
};

/* Positions among the strings of a statement. */
#define SCHEMA_POSITION 1
#define NAME_POSITION 2
#define OIDS_POSITION 3
#define LABELS_POSITION (OIDS_POSITION + OIDS_OF_TYPE)

static MemoryContext expected_context = NULL;
static List *expected = NIL;	/* a list of strings for each type */
static uint64 statement_count = 0;

static void
get_oids(Oid type, Oid *oids)
{
	HeapTuple	row = SearchSysCache1(TYPEOID, ObjectIdGetDatum(type));

	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for type %u", type);
	oids[OID_OF_TYPE] = type;
	oids[OID_OF_ARRAY] = ((Form_pg_type) GETSTRUCT(row))->typarray;
	oids[OID_OF_MULTIRANGE] = get_range_multirange(type);
	oids[OID_OF_MULTIRANGE_ARRAY] = get_array_type(oids[OID_OF_MULTIRANGE]);
	oids[OID_OF_BASE] = type_is_range(type) ? get_range_subtype(type) : ((Form_pg_type) GETSTRUCT(row))->typbasetype;
	ReleaseSysCache(row);
}

/* ---- the origin ---- */

static bool
is_listed(const FormData_pg_type *type)
{
	return type->oid >= FirstNormalObjectId && !IsTrueArrayType(type) && type->typtype != TYPTYPE_MULTIRANGE &&
		(!OidIsValid(type->typrelid) || get_rel_relkind(type->typrelid) == RELKIND_COMPOSITE_TYPE) &&
		!isAnyTempNamespace(type->typnamespace);
}

static void
describe_type(StringInfo text, const FormData_pg_type *type)
{
	Oid			oids[OIDS_OF_TYPE];
	CatCList   *labels;

	if (!is_listed(type))
		return;
	get_oids(type->oid, oids);
	appendStringInfo(text, "SELECT '" MARK "', %s, %s", quote_literal_cstr(get_namespace_name(type->typnamespace)),
					 quote_literal_cstr(NameStr(type->typname)));
	for (int i = 0; i < OIDS_OF_TYPE; i++)
		appendStringInfo(text, ", '%u'", oids[i]);
	labels = SearchSysCacheList1(ENUMTYPOIDNAME, ObjectIdGetDatum(type->oid));
	for (int i = 0; i < labels->n_members; i++)
	{
		Form_pg_enum label = (Form_pg_enum) GETSTRUCT(&labels->members[i]->tuple);

		appendStringInfo(text, ", %s, '%u'", quote_literal_cstr(NameStr(label->enumlabel)), label->oid);
	}
	ReleaseSysCacheList(labels);
	appendStringInfoString(text, ";\n");
}

void
type_oids_note(DdlStatement *statement)
{
	StringInfoData text;
	ListCell   *cell;

	if (!database_capture_is_complete())
		return;
	initStringInfo(&text);
	foreach(cell, statement->effects.touched)
	{
		const ObjectAddress *object = lfirst(cell);
		HeapTuple	row = object->classId == TypeRelationId ?
			SearchSysCacheCopy1(TYPEOID, ObjectIdGetDatum(object->objectId)) : NULL;

		if (HeapTupleIsValid(row))
			describe_type(&text, (Form_pg_type) GETSTRUCT(row));
	}
	if (text.len > 0)
		ddl_record_add_constant(&statement->record, CONSTANTS_TYPE_OIDS, MARK, text.data);
}

char *
type_oids_of_database(void)
{
	Relation	catalog;
	SysScanDesc scan;
	HeapTuple	row;
	StringInfoData text;

	initStringInfo(&text);
	if (database_is_replicated() && !database_capture_is_complete())
		return text.data;
	catalog = table_open(TypeRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
		describe_type(&text, (Form_pg_type) GETSTRUCT(row));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return text.data;
}

/* ---- what is expected here ---- */

static void
forget_expected(void *argument)
{
	expected_context = NULL;
	expected = NIL;
}

void
type_oids_expect_script(const List *statements)
{
	MemoryContextCallback *callback;
	MemoryContext old_context;
	ListCell   *cell;

	/* After an error the list goes with the transaction. */
	if (expected_context != NULL)
		MemoryContextDelete(expected_context);
	if (statements == NIL)
		return;
	expected_context = AllocSetContextCreate(TopTransactionContext, "quorum type OIDs", ALLOCSET_DEFAULT_SIZES);
	old_context = MemoryContextSwitchTo(expected_context);
	callback = palloc0(sizeof(MemoryContextCallback));
	callback->func = forget_expected;
	MemoryContextRegisterResetCallback(expected_context, callback);
	foreach(cell, statements)
	{
		List	   *strings = selected_strings(lfirst_node(RawStmt, cell)->stmt);
		ListCell   *string;

		if (strings == NIL || strcmp(linitial(strings), MARK) != 0)
			continue;
		if (list_length(strings) < LABELS_POSITION || (list_length(strings) - LABELS_POSITION) % 2 != 0)
			writeset_malformed("the OIDs of a type are incomplete");
		foreach(string, strings)
			lfirst(string) = pstrdup(lfirst(string));
		expected = lappend(expected, strings);
	}
	MemoryContextSwitchTo(old_context);
}

void
type_oids_expect_record(const DdlRecord *record)
{
	const char *text = ddl_record_constant(record, CONSTANTS_TYPE_OIDS, MARK);

	type_oids_expect_script(text != NULL ? raw_parser(text, RAW_PARSE_DEFAULT) : NIL);
}

/* NIL if the origin did not list the type. */
static List *
expected_of(Oid type)
{
	Form_pg_type row = (Form_pg_type) GETSTRUCT(SearchSysCacheCopy1(TYPEOID, ObjectIdGetDatum(type)));
	const char *schema_name = get_namespace_name(row->typnamespace);
	ListCell   *cell;

	foreach(cell, expected)
		if (strcmp(list_nth(lfirst(cell), NAME_POSITION), NameStr(row->typname)) == 0 &&
			strcmp(list_nth(lfirst(cell), SCHEMA_POSITION), schema_name) == 0)
			return lfirst(cell);
	return NIL;
}

/* ---- renumbering ---- */

static void
report_own_oids(Oid type)
{
	ereport(WARNING,
			(errmsg("type %s does not have the same OIDs here as on the node that created it",
					format_type_be(type)),
			 errdetail("An OID is in use on this node, or another object already refers to the type."),
			 errhint("Restart clients that cache OIDs after a failover to or from this node.")));
}

static void
assign_oids(Oid type, bool was_shell, const List *strings)
{
	Oid			here[OIDS_OF_TYPE];
	List	   *from = NIL;
	List	   *to = NIL;

	get_oids(type, here);

	/*
	 * Backends cache the base of a domain or range for good.  If that has a local OID, a resync would
	 * change it, and must not bring this type back under the OID that they know.
	 */
	if (here[OID_OF_BASE] >= FirstNormalObjectId &&
		here[OID_OF_BASE] != atooid(list_nth(strings, OIDS_POSITION + OID_OF_BASE)))
		return;

	/* A shell type had its chance when it was created; functions may refer to it by now. */
	for (int i = was_shell ? OID_OF_ARRAY : OID_OF_TYPE; i < OID_OF_BASE; i++)
	{
		Oid			there = atooid(list_nth(strings, OIDS_POSITION + i));

		if (!OidIsValid(here[i]) || here[i] == there)
			continue;
		from = lappend_oid(from, here[i]);
		to = lappend_oid(to, there);
	}
	if (from != NIL && !type_renumber(type, from, to))
		report_own_oids(type);
}

/* All labels, or only that one.  Those that the script of an extension adds later are not there yet. */
static void
assign_label_oids(Oid type, const char *only, const List *strings)
{
	List	   *from = NIL;
	List	   *to = NIL;

	for (int i = LABELS_POSITION; i < list_length(strings); i += 2)
	{
		const char *label = list_nth(strings, i);
		Oid			there = atooid(list_nth(strings, i + 1));
		Oid			here;

		if (strlen(label) >= NAMEDATALEN || (only != NULL && strcmp(label, only) != 0))
			continue;
		here = GetSysCacheOid2(ENUMTYPOIDNAME, Anum_pg_enum_oid, ObjectIdGetDatum(type), CStringGetDatum(label));
		if (!OidIsValid(here) || here == there || list_member_oid(from, here))
			continue;
		from = lappend_oid(from, here);
		to = lappend_oid(to, there);
	}
	if (from != NIL && !type_renumber_labels(type, from, to))
		report_own_oids(type);
}

/* Returns what is expected of the type, unless an event trigger has run statements that may use it. */
static List *
expected_after(uint64 statement_number, Oid type)
{
	List	   *strings = expected_of(type);

	if (strings == NIL || statement_count == statement_number)
		return strings;
	report_own_oids(type);
	return NIL;
}

/* NIL if the statement creates none. */
static List *
name_of_new_type(Node *statement)
{
	RangeVar   *composite;
	TypeName   *result;

	switch (nodeTag(statement))
	{
		case T_DefineStmt:
			return ((DefineStmt *) statement)->kind == OBJECT_TYPE ? ((DefineStmt *) statement)->defnames : NIL;
		case T_CreateEnumStmt:
			return ((CreateEnumStmt *) statement)->typeName;
		case T_CreateRangeStmt:
			return ((CreateRangeStmt *) statement)->typeName;
		case T_CreateDomainStmt:
			return ((CreateDomainStmt *) statement)->domainname;
		case T_CompositeTypeStmt:
			composite = ((CompositeTypeStmt *) statement)->typevar;
			return composite->schemaname == NULL ? list_make1(makeString(composite->relname)) :
				list_make2(makeString(composite->schemaname), makeString(composite->relname));
		case T_CreateFunctionStmt:
			/* Extensions such as ltree create a shell type by naming it as a result. */
			result = ((CreateFunctionStmt *) statement)->returnType;
			return result != NULL && !result->pct_type && !OidIsValid(LookupTypeNameOid(NULL, result, true)) ?
				result->names : NIL;
		default:
			return NIL;
	}
}

static Oid
find_type(Oid schema, const char *name)
{
	return GetSysCacheOid2(TYPENAMENSP, Anum_pg_type_oid, CStringGetDatum(name), ObjectIdGetDatum(schema));
}

static void
create_type(const UtilityCall *call, List *names)
{
	uint64		statement_number = statement_count;
	char	   *name;
	Oid			schema = QualifiedNameGetCreationNamespace(names, &name);
	Oid			before = find_type(schema, name);
	Oid			type;
	List	   *strings;

	utility_goes_on(call);
	CommandCounterIncrement();
	type = find_type(schema, name);
	if (!OidIsValid(type) || (strings = expected_after(statement_number, type)) == NIL)
		return;
	if (IsA(call->statement->utilityStmt, CreateEnumStmt))
		assign_label_oids(type, NULL, strings);
	assign_oids(type, type == before, strings);
}

static void
add_label(const UtilityCall *call, const AlterEnumStmt *statement)
{
	uint64		statement_number = statement_count;
	Oid			type = typenameTypeId(NULL, makeTypeNameFromNameList(statement->typeName));
	bool		is_new;

	/* The statement's own lock, taken early: a label that was there may be stored in rows. */
	LockDatabaseObject(TypeRelationId, type, 0, ExclusiveLock);
	is_new = strlen(statement->newVal) < NAMEDATALEN &&
		!SearchSysCacheExists2(ENUMTYPOIDNAME, ObjectIdGetDatum(type), CStringGetDatum(statement->newVal));
	utility_goes_on(call);
	CommandCounterIncrement();
	if (is_new && type_is_enum(type))
		assign_label_oids(type, statement->newVal, expected_after(statement_number, type));
}

void
type_oids_utility(UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;
	List	   *names = expected != NIL ? name_of_new_type(statement) : NIL;

	statement_count++;
	type_renumber_refresh_cache();
	if (names != NIL)
		create_type(call, names);
	else if (expected != NIL && IsA(statement, AlterEnumStmt) && ((AlterEnumStmt *) statement)->oldVal == NULL)
		add_label(call, (AlterEnumStmt *) statement);
	else
		utility_goes_on(call);
}

/* ---- comparing two nodes ---- */

#define OIDS_QUERY \
	"(SELECT n.nspname || '.' || t.typname AS type, o.part, o.oid::text" \
	" FROM pg_catalog.pg_type AS t JOIN pg_catalog.pg_namespace AS n ON n.oid = t.typnamespace," \
	" LATERAL (VALUES ('', t.oid), ('[]', t.typarray) UNION ALL SELECT ' ' || e.enumlabel, e.oid" \
	"  FROM pg_catalog.pg_enum AS e WHERE e.enumtypid = t.oid) AS o (part, oid)" \
	" WHERE t.oid >= 16384 AND t.typarray <> 0 AND n.nspname !~ '^pg_' AND n.nspname <> 'quorum'" \
	" AND NOT EXISTS (SELECT FROM pg_catalog.pg_class AS c WHERE c.oid = t.typrelid AND c.relkind <> 'c')" \
	" AND NOT EXISTS (SELECT FROM pg_catalog.pg_seclabel AS l WHERE l.objoid = n.oid" \
	"  AND l.classoid = n.tableoid AND l.provider = '" LOCAL_OBJECT_PROVIDER "')) AS oids"

void
type_oids_compare(PeerConnection *peer, const char *node_name)
{
	const char *own;
	const char *differing;

	if (!database_capture_is_complete())
		return;
	own = internal_query_value("SELECT json_object_agg(type || part, oid) FROM " OIDS_QUERY, 0, NULL, NULL);
	if (own == NULL)
		return;
	differing = peer_query(peer, "SELECT pg_catalog.string_agg(DISTINCT type, ', ') FROM " OIDS_QUERY
						   " JOIN pg_catalog.json_each_text($1::pg_catalog.json) ON key = type || part"
						   " WHERE value <> oid", 1, &own)->rows[0][0];
	if (differing != NULL)
		ereport(WARNING,
				(errmsg("some types have different OIDs on node \"%s\"", node_name),
				 errdetail("The types are %s.", differing),
				 errhint("Restart clients that cache OIDs after a failover between the two nodes.")));
}
