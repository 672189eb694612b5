/*
 * login_triggers.c
 *	  Keeps login event triggers from locking out the connections that restore the quorum.  Runs in
 *	  client backends.
 *
 * A trigger that records logins in a replicated table needs a quorum.  Without one it fails, and so
 * does the login.  Links from other nodes are logins too, so after a restart of all nodes the
 * cluster would never regain its quorum.  Therefore these triggers never fire for members of
 * quorum_peer.  While this node has no quorum, they do not fire for superusers either, who could
 * disable them anyway.
 *
 * The server fires them right after the session's first transaction, which looks up the role and
 * the database.  So they are disabled at the end of that transaction.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/acl.h"

#include "base/catalog/instance.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "transaction/sessions/login_triggers.h"
#include "transaction/sessions/own_sessions.h"
#include "transaction/sessions/writer.h"

static bool
is_peer(void)
{
	Oid			role = get_role_oid("quorum_peer", true);

	return OidIsValid(role) && is_member_of_role_nosuper(GetSessionUserId(), role);
}

static bool
has_no_quorum(void)
{
	/* Check the identity file, since the first logins may precede the consensus worker's start. */
	return pg_atomic_read_u32(&QuorumShmem->may_write) == 0 && (identity_exists() || identity_is_awaited());
}

pg_attribute_hot void
login_triggers_xact(XactEvent event)
{
	static bool is_done = false;

	if (is_done || event != XACT_EVENT_PRE_COMMIT)
		return;
	is_done = true;
	if (MyProcPort == NULL)
		return;
	own_sessions_end_login();
	writer_end_login();
	if (!login_triggers_will_fire() || !in_quorum_database())
		return;
	if (is_peer())
		skip_login_triggers();
	else if (superuser() && has_no_quorum())
	{
		skip_login_triggers();
		ereport(WARNING,
				(errmsg("event triggers for this login are skipped, because this node has no quorum"),
				 errdetail("A trigger that reads or writes replicated tables would fail and prevent the login.")));
	}
}
