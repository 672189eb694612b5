/*
 * leftovers.c
 *	  Compares the shared catalogs with the donor's at the end of a copy; see the header.
 *
 * Locks: ACCESS SHARE on those catalogs.
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"

#include "base/catalog/instance.h"
#include "base/util/internal_query.h"
#include "replica/resync/leftovers.h"
#include "schema/databases/database_stage.h"
#include "schema/roles/local_roles.h"

/*
 * A row for each item, with the OIDs of up to two roles and a database that it belongs to.  The text
 * is the same on all nodes and major versions, so it has no values, nor the name of quorum.database.
 */
#define ITEMS \
	"WITH d AS (SELECT oid, CASE datname WHEN current_database() THEN 'quorum.database'" \
	"  ELSE format('database %s', datname) END AS name FROM pg_database)," \
	" items (item, role, other_role, database) AS (" \
	"SELECT format('role %s', rolname), oid, 0::oid, 0::oid FROM pg_roles WHERE rolname !~ '^pg_'" \
	" UNION ALL SELECT format('the membership of role %s in %s', pg_get_userbyid(member)," \
	"  pg_get_userbyid(roleid)), member, roleid, 0 FROM pg_auth_members" \
	"  WHERE pg_get_userbyid(member) !~ '^pg_'" \
	" UNION ALL SELECT concat('setting ', lower(split_part(setting, '=', 1))," \
	"  ' of role ' || pg_get_userbyid(nullif(setrole, 0)), ' in ' || d.name), setrole, 0, setdatabase" \
	"  FROM pg_db_role_setting LEFT JOIN d ON d.oid = setdatabase, unnest(setconfig) AS setting" \
	" UNION ALL SELECT format('privilege %s on parameter %s for %s', privilege_type, parname," \
	"  coalesce(pg_get_userbyid(nullif(grantee, 0)), 'PUBLIC')), grantee, 0, 0" \
	"  FROM pg_parameter_acl, aclexplode(paracl) WHERE grantee <> " CppAsString2(BOOTSTRAP_SUPERUSERID) \
	" UNION ALL SELECT name, 0, 0, oid FROM d) "

static const char may_read_query[] =
	"SELECT bool_and(has_table_privilege(catalog, 'SELECT')) FROM unnest(ARRAY["
	"'pg_database', 'pg_auth_members', 'pg_db_role_setting', 'pg_parameter_acl']) AS catalog";

/* The arguments are the donor's items, this node's own roles, and the replicated databases. */
static const char leftover_query[] =
	ITEMS "SELECT item FROM items WHERE NOT ARRAY[role, other_role] && $2::oid[]"
	" AND (database = 0 OR database = ANY ($3::oid[])) EXCEPT SELECT unnest($1::text[]) ORDER BY 1 LIMIT 1";

char *
leftovers_ask(PeerConnection *donor)
{
	if (strcmp(peer_query(donor, may_read_query, 0, NULL)->rows[0][0], "t") != 0)
		return NULL;
	return peer_query(donor, ITEMS "SELECT array_agg(item) FROM items", 0, NULL)->rows[0][0];
}

static Datum
array_text(const List *oids)
{
	StringInfoData text;
	ListCell   *cell;

	initStringInfo(&text);
	foreach(cell, oids)
		appendStringInfo(&text, "%s%u", text.len > 0 ? "," : "", lfirst_oid(cell));
	return CStringGetTextDatum(psprintf("{%s}", text.data));
}

static List *
replicated_databases(void)
{
	List	   *oids = list_make1_oid(MyDatabaseId);
	ListCell   *cell;

	if (!instance_is_replicated())
		return oids;
	foreach(cell, tagged_databases())
	{
		const TaggedDatabase *database = lfirst(cell);

		if (!database->is_dropped && database_stage(database->oid) != STAGE_RELEASED)
			oids = lappend_oid(oids, database->oid);
	}
	return oids;
}

void
leftovers_check(const char *answer)
{
	Oid			types[] = {TEXTOID, TEXTOID, TEXTOID};
	Datum		values[] = {
		CStringGetTextDatum(answer), array_text(local_roles_may_differ()), array_text(replicated_databases())
	};
	const char *item = internal_query_value(leftover_query, lengthof(values), types, values);

	if (item != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("could not copy the roles and databases exactly"),
				 errdetail("The donor does not have %s.", item),
				 errhint("If the next attempt fails too, save this node's local objects, and rebuild it as a "
						 "physical copy, which DELETES them.")));
}
