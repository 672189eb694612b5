/*
 * table_functions.h
 *	  The functions that the shared parts of a marked table call, which must be the same on all nodes.
 *
 * Those parts are its defaults, constraints, unique indexes, policies, shared triggers and column types.
 * Functions of extensions do not count.  The calls are taken from pg_depend, which does not show what a body
 * in quotes calls.  schema/marked_tables/rule_statements.c follows the same edges in the other direction.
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

/*
 * A query for the `oid` and the fields of TableFunction, for each function of table $1.
 *
 * The server prints other casts and parentheses once it has parsed its own output, so those of an SQL-standard
 * body are left out.  A trigger's function is never checked for EXECUTE when it fires.  So it is part of the
 * hash whether the table's owner could have attached a SECURITY DEFINER function to the table.  The owner of such
 * a function counts too, and whether everybody may call it.
 */
#define TABLE_FUNCTIONS \
	"WITH RECURSIVE used (class, id) AS (SELECT 'pg_class'::regclass::oid, $1::oid" \
	" UNION SELECT classid, objid FROM pg_depend WHERE (refclassid, refobjid) = ('pg_class'::regclass, $1::oid)" \
	"  AND deptype IN ('a', 'i') AND " IS_NOT_LABELED_LOCAL("classid", "objid") \
	"  AND classid = ANY ('{pg_attrdef, pg_constraint, pg_policy, pg_trigger}'::regclass[])" \
	" UNION SELECT 'pg_class'::regclass, indexrelid FROM pg_index WHERE indrelid = $1::oid AND indisunique AND indisvalid" \
	" UNION SELECT next.* FROM used, LATERAL (SELECT refclassid, refobjid FROM pg_depend" \
	"  WHERE (classid, objid) = (class, id) AND refclassid = ANY ('{pg_proc, pg_operator, pg_type}'::regclass[])" \
	"  UNION ALL SELECT tableoid, oid FROM pg_constraint WHERE class = 'pg_type'::regclass AND contypid = id) AS next)" \
	" SELECT f.oid, f.oid::regprocedure::text AS signature, encode(sha256(convert_to(concat_ws(' '," \
	"  prosecdef, proisstrict, provolatile, proconfig, prosrc," \
	"  (SELECT (CASE WHEN rolsuper THEN '' ELSE rolname END, has_function_privilege('public', f.oid, 'EXECUTE'))" \
	"   FROM pg_roles WHERE oid = proowner AND prosecdef)," \
	"  regexp_replace(pg_get_function_sqlbody(f.oid), '::[[:alnum:]_]+( varying)?([[][]])?|[()[:space:]]', '', 'g')," \
	"  prosecdef AND prorettype = 'trigger'::regtype AND has_function_privilege(" \
	"   (SELECT relowner FROM pg_class WHERE oid = $1::oid), f.oid, 'EXECUTE')), 'UTF8')), 'hex') AS hash," \
	" (SELECT CASE WHEN rolsuper THEN '' ELSE rolname END FROM pg_roles WHERE oid = proowner) AS owner," \
	" CASE WHEN prokind = 'f' AND NOT prosecdef AND proacl IS NULL AND lanpltrusted" \
	"  THEN pg_get_functiondef(f.oid) ELSE '' END AS source" \
	" FROM used JOIN pg_proc AS f ON (f.tableoid, f.oid) = (class, id) JOIN pg_language AS l ON l.oid = prolang" \
	" WHERE NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (class, id, 'e'))"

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
} TableFunction;

/* Makes a list of TableFunction * from one that has their fields (char *) in turn. */
extern List *table_functions_read(const List *values);

/* TableFunction *, the oldest first. */
extern List *table_functions_list(Oid relid);

/* Returns NULL if the list has no function with that signature. */
extern const TableFunction *table_functions_find(const List *functions, const char *signature);

/* The next two take another node's list.  The first needs a superuser, and skips a function whose owner is missing. */
extern void table_functions_create_missing(const List *wanted);

/* Raises an error if the table calls one of these functions, and its hash is different here. */
extern void table_functions_require(Oid relid, const List *wanted);

/* Runs a query on the catalogs for table $1, as of now or of the pinned snapshot.  Returns all values, row by row. */
extern List *table_catalog_query(const char *sql, Oid relid);

#endif							/* QUORUM_TABLE_FUNCTIONS_H */
