/*
 * table_functions.h
 *	  The functions that the shared parts of a marked table call, which must be the same on all nodes.
 *
 * Those parts are its defaults, constraints, unique indexes, policies, shared triggers and column types.
 * Functions of extensions do not count.  The calls are taken from pg_depend, and from the text of quoted bodies.
 * There a name before a parenthesis stands for all functions of that name.  Without a schema, these are looked
 * for in the caller's own schema, in its search_path setting, and in public.
 *
 * Process: any, inside a transaction.
 */
#ifndef QUORUM_TABLE_FUNCTIONS_H
#define QUORUM_TABLE_FUNCTIONS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/catalog/local_objects.h"

/* A condition: is this object none of the node's own? */
#define IS_NOT_LABELED_LOCAL(class, object) \
	"NOT EXISTS (SELECT FROM pg_seclabel WHERE (classoid, objoid, provider)" \
	" = (" class ", " object ", '" LOCAL_OBJECT_PROVIDER "'))"

#define IS_NOT_OF_EXTENSION(class, object) \
	"NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (" class ", " object ", 'e'))"

#define NAME_PATTERN "(?:\"[^\"]+\"|[[:alpha:]_][[:alnum:]_$]*)"

/* For a FROM clause: each `path` that the quoted body of `caller` calls, as an array of one or two names. */
#define CALLED_PATHS \
	"regexp_matches(caller.prosrc, '((?:" NAME_PATTERN "[.])?" NAME_PATTERN ")[[:space:]]*[(]', 'g') AS calls (call)," \
	" parse_ident(call[1]) AS path"

/* A condition: can that path mean a function in schema `n`? */
#define PATH_REACHES_SCHEMA \
	"CASE cardinality(path) WHEN 2 THEN nspname = path[1]" \
	" ELSE n.oid = caller.pronamespace OR nspname = 'public' OR EXISTS (SELECT FROM unnest(caller.proconfig) AS setting" \
	"  WHERE quote_ident(nspname) = ANY (string_to_array(substring(setting, '^search_path=(.*)'), ', '))) END"

/* Defines `used`: the shared parts of the tables that a query lists, and all that these call or consist of. */
#define WITH_USED_OBJECTS(tables) \
	"WITH RECURSIVE used (relid, class, id) AS (SELECT relid, part.* FROM (" tables ") AS tables (relid)," \
	" LATERAL (SELECT 'pg_class'::regclass::oid, relid UNION ALL SELECT classid, objid FROM pg_depend" \
	"  WHERE (refclassid, refobjid) = ('pg_class'::regclass, relid) AND deptype IN ('a', 'i')" \
	"  AND classid = ANY ('{pg_attrdef, pg_constraint, pg_policy, pg_trigger}'::regclass[])" \
	"  AND " IS_NOT_LABELED_LOCAL("classid", "objid") " UNION ALL SELECT 'pg_class'::regclass, indexrelid" \
	"  FROM pg_index WHERE indrelid = relid AND indisunique AND indisvalid) AS part (class, id)" \
	" UNION SELECT relid, next.* FROM used, LATERAL (SELECT refclassid, refobjid FROM pg_depend" \
	"  WHERE (classid, objid) = (class, id) AND refclassid = ANY ('{pg_proc, pg_operator, pg_type}'::regclass[])" \
	"  UNION ALL SELECT tableoid, oid FROM pg_constraint WHERE class = 'pg_type'::regclass AND contypid = id" \
	"  UNION ALL SELECT callee.tableoid, callee.oid FROM pg_proc AS caller, " CALLED_PATHS "," \
	"   LATERAL (SELECT tableoid, * FROM pg_proc" \
	"    WHERE proname = path[cardinality(path)]::name OFFSET 0) AS callee JOIN pg_namespace AS n ON n.oid = callee.pronamespace" \
	"  WHERE class = 'pg_proc'::regclass AND caller.oid = id AND " IS_NOT_OF_EXTENSION("class", "id") \
	"  AND callee.oid >= 16384 AND callee.prorettype <> 'trigger'::regtype AND " PATH_REACHES_SCHEMA ") AS next)"

/*
 * A query for the `oid` and the fields of TableFunction, for each function of table $1.
 *
 * The server prints other casts and parentheses once it has parsed its own output, so those of an SQL-standard
 * body and of defaults are left out; table_functions_require() looks closer.
 *
 * A trigger's function is never checked for EXECUTE when it fires.  So it is part of the hash whether the table's
 * owner could have attached a SECURITY DEFINER function to the table.  The owner of such a function counts too,
 * and whether everybody may call it.
 */
#define TABLE_FUNCTIONS \
	WITH_USED_OBJECTS("SELECT $1::oid") \
	" SELECT f.oid, f.oid::regprocedure::text AS signature, encode(sha256(convert_to(concat_ws(' '," \
	"  prosecdef, proisstrict, provolatile, proconfig, prosrc, pg_get_function_result(f.oid)," \
	"  (SELECT (CASE WHEN rolsuper THEN '' ELSE rolname END, has_function_privilege('public', f.oid, 'EXECUTE'))" \
	"   FROM pg_roles WHERE oid = proowner AND prosecdef)," \
	"  regexp_replace(concat(pg_get_function_arguments(f.oid), pg_get_function_sqlbody(f.oid))," \
	"   '::[[:alnum:]_]+( varying)?([[][]])?|[()[:space:]]', '', 'g')," \
	"  prosecdef AND prorettype = 'trigger'::regtype AND has_function_privilege(" \
	"   (SELECT relowner FROM pg_class WHERE oid = $1::oid), f.oid, 'EXECUTE')), 'UTF8')), 'hex') AS hash," \
	" (SELECT CASE WHEN rolsuper THEN '' ELSE rolname END FROM pg_roles WHERE oid = proowner) AS owner," \
	" CASE WHEN prokind IN ('f', 'p') AND NOT prosecdef AND proacl IS NULL AND lanpltrusted" \
	"  THEN pg_get_functiondef(f.oid) ELSE '' END AS source" \
	" FROM used JOIN pg_proc AS f ON (f.tableoid, f.oid) = (class, id) JOIN pg_language AS l ON l.oid = prolang" \
	" WHERE " IS_NOT_OF_EXTENSION("class", "id")

/*
 * A query for the privileges on the functions of a subquery `f`, which is TABLE_FUNCTIONS: `signature`, `role`
 * (empty for PUBLIC), `option` and `undo`.  They take the same form as those on a table; see table_rules.c.
 */
#define FUNCTION_PRIVILEGES \
	"SELECT DISTINCT signature, CASE WHEN grantee <> 0 THEN pg_get_userbyid(grantee) ELSE '' END AS role, option," \
	" format('REVOKE %sEXECUTE ON ROUTINE %s FROM %s CASCADE'," \
	"  CASE WHEN option <> '' OR grantor <> proowner THEN 'GRANT OPTION FOR ' END, signature," \
	"  CASE WHEN grantor <> proowner THEN grantor::regrole::text WHEN grantee <> 0 THEN grantee::regrole::text" \
	"   ELSE 'PUBLIC' END) AS undo" \
	" FROM f JOIN pg_proc USING (oid), aclexplode(coalesce(proacl, acldefault('f', proowner)))," \
	" (VALUES (''), (' WITH GRANT OPTION')) AS v (option) WHERE grantee <> proowner AND (option = '' OR is_grantable)"

/*
 * Another node creates a missing function as its owner, with the default privileges.  So there is no source if
 * that could let any role do more than it can here.
 */
typedef struct TableFunction
{
	char	   *signature;
	char	   *hash;
	char	   *owner;			/* empty for a superuser */
	char	   *source;			/* a CREATE FUNCTION statement, or empty */
	Oid			oid;			/* only in this node's own list */
} TableFunction;

/* Makes a list of TableFunction * from one that has their fields (char *) in turn. */
extern List *table_functions_read(const List *values);

/* TableFunction *, the oldest first. */
extern List *table_functions_list(Oid relid);

/*
 * The marked and suspended tables that call any function outside of a replicated schema.  Returns OIDs in
 * pairs: a table, and then a function.
 */
extern List *table_functions_in_use(void);

/* A name in the quoted body of one of those functions.  No function needs to have it. */
typedef struct CalledName
{
	Oid			relid;			/* of the table */
	Oid			schema;
	char	   *name;
} CalledName;

/* CalledName *, in TopTransactionContext. */
extern List *table_functions_called_names(Oid schema);

/* False if this function cannot be in use.  Much faster than the search. */
extern bool table_functions_may_use(Oid function);

/* The tables of those pairs that call this function. */
extern List *table_functions_callers(const List *uses, Oid function);

/* The OIDs of the functions with this name in any schema. */
extern List *functions_named(const char *name);

/* Returns NULL if the list has no function with that signature. */
extern const TableFunction *table_functions_find(const List *functions, const char *signature);

/*
 * The next two take another node's list.  The first needs a superuser, skips a function whose owner is missing, and
 * returns those that it has created.
 */
extern List *table_functions_create_missing(const List *wanted);

/* For an old copy that is being replaced: gives its functions their wanted sources, if the owners are the same. */
extern void table_functions_update(Oid relid, const List *wanted);

/* Raises an error if one of these functions is missing, or if the table calls it and its hash is different here. */
extern void table_functions_require(Oid relid, const List *wanted);

/* Runs a query on the catalogs for table $1, as of now or of the pinned snapshot.  Returns all values, row by row. */
extern List *table_catalog_query(const char *sql, Oid relid);

#endif							/* QUORUM_TABLE_FUNCTIONS_H */
