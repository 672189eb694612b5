/*
 * table_needs.c
 *	  Lists and locks the objects that a table's definition depends on.  See table_needs.h.
 *
 * PostgreSQL does not lock them: a concurrent CREATE TABLE and DROP TYPE can leave a table without
 * its type.
 *
 * Must never lock a replicated table, because the apply worker might have to wait for it.  The
 * ones that foreign keys reference are locked and certified by table_check.c.
 *
 * Locks: SHARE on types, which blocks new enum labels; ACCESS SHARE on all other objects.
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "storage/lmgr.h"

#include "api/marked_tables/table_needs.h"
#include "base/util/internal_query.h"

/*
 * "part" is the table and the objects that were created for it.  "need" is what those refer to,
 * recursively: an array type needs its element type, and a composite type its columns' types.  Most
 * built-in objects have no pg_depend entries, but they cannot be dropped anyway.
 */
static const char needs_query[] =
	"WITH RECURSIVE part(class, id) AS ("
	"SELECT 'pg_catalog.pg_class'::pg_catalog.regclass::pg_catalog.oid, $1 "
	"UNION SELECT d.classid, d.objid FROM part JOIN pg_catalog.pg_depend AS d "
	"ON d.refclassid = class AND d.refobjid = id WHERE d.deptype IN ('a', 'i')"
	"), need(class, id) AS ("
	"SELECT d.refclassid, d.refobjid FROM part JOIN pg_catalog.pg_depend AS d ON d.classid = class AND d.objid = id "
	"UNION SELECT other.class, other.id FROM need, LATERAL ("
	"SELECT d.refclassid, d.refobjid FROM pg_catalog.pg_depend AS d WHERE d.classid = need.class AND d.objid = need.id "
	"UNION ALL SELECT d.classid, d.objid FROM pg_catalog.pg_depend AS d "
	"WHERE d.refclassid = need.class AND d.refobjid = need.id AND d.deptype = 'i'"
	") AS other(class, id) "
	"WHERE NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relation = need.id "
	"AND need.class = 'pg_catalog.pg_class'::pg_catalog.regclass)"
	"), role(class, id) AS ("
	"SELECT d.refclassid, d.refobjid FROM part JOIN pg_catalog.pg_shdepend AS d ON d.classid = class AND d.objid = id "
	"JOIN pg_catalog.pg_database AS b ON b.oid = d.dbid "
	"AND b.datname = pg_catalog.current_database() WHERE d.deptype = 'r'"
	") "
	"SELECT pg_catalog.string_agg(pg_catalog.format('%s %s', class, id), ' ' ORDER BY class, id) "
	"FROM (SELECT * FROM need UNION SELECT * FROM role EXCEPT SELECT * FROM part) AS held "
	"WHERE NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relation = id "
	"AND class = 'pg_catalog.pg_class'::pg_catalog.regclass)";

char *
table_needs(Oid relid)
{
	Oid			type = OIDOID;
	Datum		value = ObjectIdGetDatum(relid);

	return internal_query_value(needs_query, 1, &type, &value);
}

static void
hold(Oid class, Oid id)
{
	switch (class)
	{
		case RelationRelationId:
			LockRelationOid(id, AccessShareLock);
			break;
		case AuthIdRelationId:
			LockSharedObject(class, id, 0, AccessShareLock);
			break;
		default:
			LockDatabaseObject(class, id, 0, class == TypeRelationId ? ShareLock : AccessShareLock);
	}
}

void
table_needs_hold(const char *needs)
{
	char	   *rest = (char *) needs;

	while (rest != NULL && *rest != '\0')
	{
		Oid			class = (Oid) strtoul(rest, &rest, 10);

		hold(class, (Oid) strtoul(rest, &rest, 10));
	}
}
