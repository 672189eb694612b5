/*
 * peer_address.c
 *	  Where a backend's login to another server goes, and with which password; see the header.
 *
 * Locks: QuorumShmem->lock, briefly.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/memutils.h"

#include "base/node/node_passwords.h"
#include "base/node/resolve.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "transaction/remote/peer_address.h"

static List *former_addresses = NIL;	/* ConninfoAddress *, in TopMemoryContext */

/* ---- names ---- */

static void
append_item(StringInfo list, int number, const char *item)
{
	appendStringInfo(list, "%s%s", number > 0 ? "," : "", item);
}

PeerAddress
peer_address_resolve(const char *conninfo, int timeout_ms, bool (*must_give_up) (void))
{
	Deadline	deadline = deadline_in_ms(timeout_ms);
	StringInfo	hosts = makeStringInfo();
	StringInfo	addresses = makeStringInfo();
	StringInfo	ports = makeStringInfo();
	char	   *failure = NULL;
	bool		has_name = false;
	int			count = 0;
	ListCell   *cell;

	foreach(cell, conninfo_addresses(conninfo))
	{
		const ConninfoAddress *address = lfirst(cell);
		List	   *found = list_make1(address->hostaddr);
		ListCell   *each;

		if (address->hostaddr[0] == '\0' && resolver_takes(address->host))
		{
			found = resolve_host(address->host, deadline, must_give_up, &failure);
			has_name = true;
		}

		/* Each address comes with its name, for certificates and password files. */
		foreach(each, found)
		{
			append_item(hosts, count, address->host);
			append_item(addresses, count, lfirst(each));
			append_item(ports, count++, address->port);
		}
	}
	if (!has_name)
		return (PeerAddress) {"", "", ""};
	if (count == 0)
		return (PeerAddress) {"none", "none", "", failure};
	return (PeerAddress) {hosts->data, addresses->data, ports->data};
}

/* ---- the password ---- */

List *
member_addresses(const NodeStatus *status)
{
	List	   *addresses = NIL;

	for (int i = 0; i < status->member_count; i++)
		addresses = list_concat(addresses, conninfo_addresses(status->members[i].conninfo));
	return addresses;
}

static List *
present_addresses(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	List	   *addresses;

	shmem_get_status(status);
	addresses = member_addresses(status);
	pfree(status);
	return addresses;
}

/* All of its hosts must be members', because libpq gives one password to whichever answers. */
static bool
leads_to_members(const char *conninfo)
{
	List	   *known = list_concat(present_addresses(), former_addresses);
	ListCell   *cell;

	foreach(cell, conninfo_addresses(conninfo))
	{
		bool		is_known = false;
		ListCell   *each;

		foreach(each, known)
			is_known |= conninfo_address_equals(lfirst(cell), lfirst(each));
		if (!is_known)
			return false;
	}
	return true;
}

void
peer_address_remember_members(void)
{
	MemoryContext caller_context = MemoryContextSwitchTo(TopMemoryContext);
	List	   *addresses = present_addresses();

	/* A repeated rejoin has no members any more. */
	if (addresses != NIL)
		former_addresses = addresses;
	MemoryContextSwitchTo(caller_context);
}

bool
caller_may_direct_password(void)
{
	Oid			peer_role = get_role_oid("quorum_peer", true);

	return superuser() || (OidIsValid(peer_role) && has_privs_of_role(GetUserId(), peer_role));
}

char *
peer_address_password(const char *conninfo, const char *user)
{
	char	   *password = node_password_for(conninfo, user);

	if (password == NULL || leads_to_members(conninfo) || (IsTransactionState() && caller_may_direct_password()))
		return password;
	return NULL;
}

void
peer_address_check_new(const char *conninfo)
{
	const char *role = conninfo_get_user(conninfo);

	/* The stored password of any role counts, because a later call could change only the role. */
	if (!node_password_exists(NULL) || caller_may_direct_password() || leads_to_members(conninfo))
		return;

	/* Whoever manages the password file has allowed that address, as "quorumctl allow" does. */
	if (role != NULL && node_password_exists(role) && password_file_covers(conninfo))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied to give a member a new address"),
			 errdetail("The nodes would send their password to that address."),
			 errhint("Repeat the call as a superuser or a member of quorum_peer.")));
}
