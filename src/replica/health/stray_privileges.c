/*
 * stray_privileges.c
 *	  See stray_privileges.h.
 *
 * pg_init_privs has what an object's privileges were when its script ran.  That tells them from an
 * administrator's later grants, even if the default privileges no longer exist.  The scripts revoked
 * what PUBLIC got, except on a few relations, for which two internal tables stand.
 */
#include "postgres.h"

#include "base/util/internal_query.h"
#include "replica/health/findings.h"
#include "replica/health/stray_privileges.h"

static const char *const grantees_query =
	"WITH object (classoid, objoid, owner, acl) AS ("
	"   SELECT d.classid, d.objid, coalesce(proowner, relowner, nspowner), coalesce(proacl, relacl, nspacl)"
	"   FROM pg_depend d LEFT JOIN pg_proc p ON (p.tableoid, p.oid) = (classid, objid)"
	"   LEFT JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid)"
	"   LEFT JOIN pg_namespace n ON (n.tableoid, n.oid) = (classid, objid)"
	"   WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e'"
	"   AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'pg_quorum'))"
	" SELECT string_agg(name, ', ' ORDER BY name) FROM ("
	"   SELECT quote_ident(r.rolname) FROM object JOIN pg_init_privs USING (classoid, objoid),"
	"   aclexplode(initprivs) i JOIN pg_roles r ON r.oid = i.grantee"
	"   WHERE objsubid = 0 AND r.oid <> owner AND NOT r.rolsuper AND r.rolname NOT IN"
	"   ('quorum_admin', 'quorum_peer', 'quorum_client', 'pg_monitor', 'pg_read_all_settings')"
	"   AND (SELECT bool_and(a.grantee <> 0) FROM aclexplode(acl) a"
	"        WHERE a.privilege_type = i.privilege_type AND a.grantee IN (0, r.oid))"
	"   UNION SELECT 'PUBLIC' FROM pg_class, aclexplode(relacl) WHERE grantee = 0"
	"   AND oid IN (to_regclass('quorum.config_item'), to_regclass('quorum.position_ring'))) grantee (name)";

void
stray_privileges_find(void)
{
	finding_set(FINDING_STRAY_PRIVILEGES, internal_query_value(grantees_query, 0, NULL, NULL));
}
