/*
 * peer_role_guard.c
 *	  Refuses transactions that would lock the other nodes out.
 *
 * Established links stay up when their role is disabled, so the mistake would show only at the next
 * restarts.  By then no quorum is left to replicate its correction.
 *
 * The result decides, not the kind of statement.  At COMMIT, each role that a member's connection
 * string names is judged with and without the transaction's changes.  Only a new obstacle is
 * refused, so a role that is disabled already prevents neither its repair nor other work.
 *
 * An expiry in the past gets only a warning.  Time alone has the same effect, and it is reported as a
 * problem in both cases (replica/health/link_expiry.c).  So does a new password that a witness lacks.
 *
 * Process: client backend, in any database.  Must never refuse what the log has decided.
 * Locks: ACCESS SHARE on the catalogs.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "port/pg_bitutils.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/conninfo.h"
#include "schema/roles/peer_role_guard.h"
#include "transaction/capture/rows/written_tables.h"

typedef enum Obstacle
{
	ROLE_IS_MISSING,
	ROLE_HAS_NO_LOGIN,
	ROLE_LIMIT_IS_LOW,
	ROLE_IS_NO_PEER,
	ROLE_LACKS_CONNECT,
	DATABASE_IS_CLOSED,
	ROLE_HAS_EXPIRED			/* only a warning */
} Obstacle;

static const char *const obstacle_details[] = {
	[ROLE_IS_MISSING] = "No role would have that name.",
	[ROLE_HAS_NO_LOGIN] = "The role would not be permitted to log in.",
	[ROLE_LIMIT_IS_LOW] = "The role's connection limit would be too low for the links.",
	[ROLE_IS_NO_PEER] = "The role would not have the privileges of quorum_peer.",
	[ROLE_LACKS_CONNECT] = "The role would not have the CONNECT privilege on the database.",
	[DATABASE_IS_CLOSED] = "The database would not accept enough connections for the links."
};

/* ---- the catalogs under a snapshot, which the server's own checks cannot take ---- */

static HeapTuple
row_by_name(Oid catalog, Oid index, AttrNumber column, const char *name, Snapshot snapshot)
{
	ScanKeyData key;
	NameData	value;
	List	   *rows;

	namestrcpy(&value, name);
	ScanKeyInit(&key, column, BTEqualStrategyNumber, F_NAMEEQ, NameGetDatum(&value));
	rows = catalog_scan(catalog, index, snapshot, 1, &key);
	return rows != NIL ? linitial(rows) : NULL;
}

static HeapTuple
role_by_name(const char *name, Snapshot snapshot)
{
	return row_by_name(AuthIdRelationId, AuthIdRolnameIndexId, Anum_pg_authid_rolname, name, snapshot);
}

/* Returns false for NULL. */
static bool
get_column(Oid catalog, HeapTuple row, AttrNumber column, Datum *value)
{
	Relation	relation = table_open(catalog, AccessShareLock);
	bool		is_null;

	*value = column_of_row(row, column, RelationGetDescr(relation), &is_null);
	table_close(relation, AccessShareLock);
	return !is_null;
}

static bool
is_inherited(Form_pg_auth_members membership, Snapshot snapshot)
{
#if PG_VERSION_NUM >= 160000
	return membership->inherit_option;
#else
	HeapTuple	member = catalog_scan_object(AuthIdRelationId, membership->member, snapshot);

	return member != NULL && ((Form_pg_authid) GETSTRUCT(member))->rolinherit;
#endif
}

/* The role itself, and all roles whose privileges it has. */
static List *
inherited_roles(Oid role, Snapshot snapshot)
{
	List	   *roles = list_make1_oid(role);

	for (int i = 0; i < list_length(roles); i++)
	{
		List	   *rows = catalog_scan_by_oid(AuthMemRelationId, AuthMemMemRoleIndexId, snapshot,
											   Anum_pg_auth_members_member, list_nth_oid(roles, i));
		ListCell   *cell;

		foreach(cell, rows)
		{
			Form_pg_auth_members membership = (Form_pg_auth_members) GETSTRUCT((HeapTuple) lfirst(cell));

			if (is_inherited(membership, snapshot))
				roles = list_append_unique_oid(roles, membership->roleid);
		}
	}
	return roles;
}

static bool
may_connect(const List *roles, HeapTuple database)
{
	Datum		value;
	Acl		   *acl;

	if (!get_column(DatabaseRelationId, database, Anum_pg_database_datacl, &value))
		return true;			/* by default, PUBLIC may */
	acl = DatumGetAclP(value);
	for (int i = 0; i < ACL_NUM(acl); i++)
	{
		const AclItem *item = &ACL_DAT(acl)[i];

		if ((ACLITEM_GET_PRIVS(*item) & ACL_CONNECT) != 0 &&
			(item->ai_grantee == ACL_ID_PUBLIC || list_member_oid(roles, item->ai_grantee)))
			return true;
	}
	return false;
}

/* ---- the verdict ---- */

static bool
is_below(int connection_limit, int links)
{
	return connection_limit >= 0 && connection_limit < links;
}

/* One bit for each Obstacle to that many logins of the role. */
static uint32
find_obstacles(const char *name, int links, TimestampTz now, Snapshot snapshot)
{
	HeapTuple	role_row = role_by_name(name, snapshot);
	HeapTuple	peer_row = role_by_name("quorum_peer", snapshot);
	HeapTuple	database_row = row_by_name(DatabaseRelationId, DatabaseNameIndexId,
										   Anum_pg_database_datname, quorum_database, snapshot);
	Form_pg_authid role;
	Form_pg_database database;
	List	   *roles;
	Datum		valid_until;
	uint32		found = 0;

	if (role_row == NULL || peer_row == NULL || database_row == NULL)
		return PG_UINT32_MAX;	/* whatever replaces this is no worse */
	role = (Form_pg_authid) GETSTRUCT(role_row);
	database = (Form_pg_database) GETSTRUCT(database_row);
	if (!role->rolcanlogin)
		found |= 1 << ROLE_HAS_NO_LOGIN;
	if (get_column(AuthIdRelationId, role_row, Anum_pg_authid_rolvaliduntil, &valid_until) &&
		DatumGetTimestampTz(valid_until) <= now)
		found |= 1 << ROLE_HAS_EXPIRED;
	if (!database->datallowconn)
		found |= 1 << DATABASE_IS_CLOSED;
	if (role->rolsuper)
		return found;

	roles = inherited_roles(role->oid, snapshot);
	if (is_below(role->rolconnlimit, links))
		found |= 1 << ROLE_LIMIT_IS_LOW;
	if (!list_member_oid(roles, ((Form_pg_authid) GETSTRUCT(peer_row))->oid))
		found |= 1 << ROLE_IS_NO_PEER;
	if (role->oid == database->datdba)
		roles = lappend_oid(roles, ROLE_PG_DATABASE_OWNER);
	if (!may_connect(roles, database_row))
		found |= 1 << ROLE_LACKS_CONNECT;
	if (is_below(database->datconnlimit, links))
		found |= 1 << DATABASE_IS_CLOSED;
	return found;
}

/* Copies and checks connect to the other replicated databases too. */
static bool
loses_other_database(const char *name, Snapshot before, Snapshot after)
{
	HeapTuple	row = role_by_name(name, after);
	Form_pg_authid role = row != NULL ? (Form_pg_authid) GETSTRUCT(row) : NULL;
	ListCell   *cell;

	if (role == NULL || role->rolsuper || !instance_is_replicated())
		return false;
	foreach(cell, tagged_databases())
	{
		Oid			database = ((const TaggedDatabase *) lfirst(cell))->oid;
		HeapTuple	old_row = catalog_scan_object(DatabaseRelationId, database, before);
		HeapTuple	new_row = catalog_scan_object(DatabaseRelationId, database, after);

		if (old_row != NULL && new_row != NULL &&
			may_connect(inherited_roles(role->oid, before), old_row) &&
			!may_connect(inherited_roles(role->oid, after), new_row))
			return true;
	}
	return false;
}

static char *
password_of(const char *name, Snapshot snapshot)
{
	HeapTuple	row = role_by_name(name, snapshot);
	Datum		value;

	return row != NULL && get_column(AuthIdRelationId, row, Anum_pg_authid_rolpassword, &value) ?
		TextDatumGetCString(value) : NULL;
}

/* A witness applies nothing of the log, so only its password file can tell it; see peer_password.c. */
static void
warn_of_witnesses(const NodeStatus *status, const char *name, Snapshot before, Snapshot after)
{
	char	   *old_password = password_of(name, before);
	char	   *new_password = password_of(name, after);

	if (MyBackendType != B_BACKEND || shmem_is_witness() || old_password == NULL || new_password == NULL ||
		strcmp(old_password, new_password) == 0)
		return;
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].is_witness)
			ereport(WARNING,
					(errcode(ERRCODE_WARNING),
					 errmsg("the new password of role \"%s\" does not reach witness \"%s\"",
							name, status->members[i].node_name),
					 errdetail("A witness has its own roles, and goes on accepting the old password."),
					 errhint("Change the password on the witness too, and in the password file of every node. "
							 "The command quorumctl rotate-password does all of that.")));
}

static void
check_role(const NodeStatus *status, const char *name, int links)
{
	TimestampTz now = GetCurrentTimestamp();
	Snapshot	after = RegisterSnapshot(GetLatestSnapshot());
	SnapshotData before = *after;
	uint32		obstacles = find_obstacles(name, links, now, after);

	before.curcid = FirstCommandId; /* hides all changes of this transaction */
	if (obstacles != 0)
		obstacles &= ~find_obstacles(name, links, now, &before);
	if (loses_other_database(name, &before, after))
		obstacles |= 1 << ROLE_LACKS_CONNECT;
	warn_of_witnesses(status, name, &before, after);
	UnregisterSnapshot(after);
	if (obstacles == 1 << ROLE_HAS_EXPIRED)
		ereport(WARNING,
				(errmsg("the password of role \"%s\" has expired, and the nodes of the cluster connect as it",
						name),
				 errdetail("The links stay up, but one that needs the password cannot be made again."),
				 errhint("Extend the role's VALID UNTIL before any node restarts.")));
	else if (obstacles != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot lock out role \"%s\" because the nodes of the cluster connect as it",
						name),
				 errdetail_internal("%s", obstacle_details[pg_rightmost_one_pos32(obstacles)]),
				 errhint("First let the nodes use another role, with quorum.alter_node().")));
}

static bool
may_have_changed_logins(void)
{
	FOREACH_WRITTEN(written)
	{
		Oid			table = written_relid(written);

		if (table == AuthIdRelationId || table == AuthMemRelationId || table == DatabaseRelationId)
			return true;
	}
	return !written_counts_are_reliable();
}

pg_attribute_hot void
peer_role_guard_xact(XactEvent event)
{
	NodeStatus *status;
	List	   *checked = NIL;

	if ((event != XACT_EVENT_PRE_COMMIT && event != XACT_EVENT_PRE_PREPARE) ||
		!TransactionIdIsValid(GetTopTransactionIdIfAny()) || am_apply_worker ||
		!OidIsValid(MyDatabaseId) || !may_have_changed_logins() ||
		shmem_node_id() == 0 || pg_atomic_read_u32(&QuorumShmem->removed) != 0)
		return;
	CommandCounterIncrement();
	status = palloc(sizeof(NodeStatus));
	shmem_get_status(status);

	/* Not only this node's own role: the transaction may be replicated to the others. */
	for (int i = 0; i < status->member_count; i++)
	{
		char	   *name = conninfo_get_user(status->members[i].conninfo);

		if (name == NULL || list_member(checked, makeString(name)))
			continue;
		check_role(status, name, Max(status->member_count - 1, 1));
		checked = lappend(checked, makeString(name));
	}
	pfree(status);
}
