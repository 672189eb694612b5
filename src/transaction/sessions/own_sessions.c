/*
 * own_sessions.c
 *	  Recognizes and protects the sessions that pg_quorum opens as a client; see the header.
 *
 * Process: client backends and walsenders.  Any client can choose its application_name, so that alone
 * must never give a session more than SET would.
 *
 * Locks: ACCESS SHARE on catalogs.
 */
#include "postgres.h"
#undef ENABLE_GSS				/* libpq-be.h would need missing headers; Port is the same without */

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_init_privs.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "replication/walsender.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/own_database.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/compat_query.h"
#include "base/util/fixed_settings.h"
#include "base/util/owner_privileges.h"
#include "transaction/sessions/own_sessions.h"

static bool is_own_session = false;
static bool is_of_peer = false; /* its role is a member of quorum_peer, or a superuser */
static bool has_lifted_limits = false;

static bool
begins_with(const char *text, const char *prefix)
{
	return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool
is_peer(Oid role)
{
	return OidIsValid(role) && is_member_of_role(role, get_role_oid("quorum_peer", true));
}

/* ---- the limits of a database ---- */

/* The index cannot be opened yet if the relcache init file is missing, as after a start or an autovacuum. */
static Oid
database_of_login(const char *name)
{
	ScanKeyData key;
	List	   *rows;

	ScanKeyInit(&key, Anum_pg_database_datname, BTEqualStrategyNumber, F_NAMEEQ, CStringGetDatum(name));
	rows = catalog_scan(DatabaseRelationId, criticalSharedRelcachesBuilt ? DatabaseNameIndexId : InvalidOid, NULL, 1, &key);
	return rows != NIL ? ((Form_pg_database) GETSTRUCT((HeapTuple) linitial(rows)))->oid : InvalidOid;
}

/*
 * A background worker can ask to be let into a closed database.  A client such as pg_dump cannot, and the
 * server has no hook there.  But it reads both limits from the catalog cache, so they are lifted in this
 * process's copy of the row.  Should that copy be invalidated first, the login fails as any other does.
 */
static void
lift_limits(const char *database)
{
	HeapTuple	row = SearchSysCache1(DATABASEOID, ObjectIdGetDatum(database_of_login(database)));
	Form_pg_database form;

	if (row == NULL)
		return;
	form = (Form_pg_database) GETSTRUCT(row);
	has_lifted_limits = !form->datallowconn || form->datconnlimit >= 0;
	form->datallowconn = true;
	form->datconnlimit = Min(form->datconnlimit, -1);	/* -2 marks an invalid database */
	ReleaseSysCache(row);
}

/* Only now can the database's label be read.  One that is not replicated gets the server's checks after all. */
static void
restore_limits(void)
{
	Form_pg_database form;

	SysCacheInvalidate(DATABASEOID, GetSysCacheHashValue1(DATABASEOID, ObjectIdGetDatum(MyDatabaseId)));
	if (in_home_database() || !database_is_no_longer_replicated(MyDatabaseId))
		return;
	form = (Form_pg_database) GETSTRUCT(catalog_scan_object(DatabaseRelationId, MyDatabaseId, NULL));
	if (!form->datallowconn)
		ereport(FATAL,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("database \"%s\" is not currently accepting connections", NameStr(form->datname))));
	if (!superuser() && CountDBConnections(MyDatabaseId) > form->datconnlimit)
		ereport(FATAL,
				(errcode(ERRCODE_TOO_MANY_CONNECTIONS),
				 errmsg("too many connections for database \"%s\"", NameStr(form->datname))));
}

/* ---- the login ---- */

void
own_sessions_note_login(const Port *port, int status)
{
	is_own_session = status == STATUS_OK &&
		(begins_with(port->application_name, INTERNAL_APPLICATION_PREFIX) ||
		 begins_with(port->application_name, "quorumctl"));
	if (!is_own_session)
		return;
	database_settings_expect();
	if (begins_with(port->application_name, INTERNAL_APPLICATION_PREFIX) && !am_walsender &&
		is_peer(get_role_oid(port->user_name, true)))
		lift_limits(port->database_name);
}

void
own_sessions_end_login(void)
{
	if (!is_own_session)
		return;
	if (has_lifted_limits)
		restore_limits();
	database_settings_undo();
	fix_settings_at_login();

	/* That includes superusers.  Any other role could gain by running a function as its owner. */
	is_of_peer = OidIsValid(MyDatabaseId) && is_peer(GetSessionUserId());
	if (is_of_peer)
		owner_privileges_watch_session();
}

/* ---- the catalogs ---- */

/* Did initdb let every role read the relation? */
static bool
is_public_catalog(Oid relid)
{
	ListCell   *cell;

	if (relid >= FirstNormalObjectId)
		return false;
	foreach(cell, catalog_scan_by_oid(InitPrivsRelationId, InitPrivsObjIndexId, NULL,
									  Anum_pg_init_privs_objoid, relid))
	{
		Form_pg_init_privs row = (Form_pg_init_privs) GETSTRUCT((HeapTuple) lfirst(cell));
		Relation	catalog;
		bool		is_null;
		Datum		acl;

		if (row->classoid != RelationRelationId || row->objsubid != 0)
			continue;
		catalog = table_open(InitPrivsRelationId, AccessShareLock);
		acl = column_of_row(lfirst(cell), Anum_pg_init_privs_initprivs, RelationGetDescr(catalog), &is_null);
		table_close(catalog, AccessShareLock);
		return aclmask(DatumGetAclP(acl), ACL_ID_PUBLIC, BOOTSTRAP_SUPERUSERID, ACL_SELECT, ACLMASK_ANY) != 0;
	}
	return false;
}

static bool
allow_public_catalogs(Node *node, void *context)
{
	ListCell   *cell;

	if (node == NULL)
		return false;
	if (!IsA(node, Query))
		return expression_tree_walker(node, allow_public_catalogs, context);
	foreach(cell, QUERY_PERMISSIONS((Query *) node))
	{
		RTEPermissionInfo *needed = lfirst(cell);

		if (needed->requiredPerms == ACL_SELECT && !OidIsValid(needed->checkAsUser) &&
			pg_class_aclcheck(needed->relid, GetUserId(), ACL_SELECT) != ACLCHECK_OK &&
			is_public_catalog(needed->relid))
			needed->checkAsUser = BOOTSTRAP_SUPERUSERID;
	}
	return query_tree_walker((Query *) node, allow_public_catalogs, context, 0);
}

/* That reveals nothing: the peer role may dump all definitions and roles with quorum.schema_scripts(). */
pg_attribute_hot void
own_sessions_before_planning(Query *query)
{
	if (is_of_peer && GetUserId() == GetSessionUserId() && !superuser() && in_quorum_database())
		(void) allow_public_catalogs((Node *) query, NULL);
}
