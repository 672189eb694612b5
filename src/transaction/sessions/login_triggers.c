/*
 * login_triggers.c
 *	  Event triggers for logins do not shut out those who bring the quorum back.  Process: client backend.
 *
 * A trigger that notes each login in a replicated table needs a quorum.  Without one it fails, and so does the login.  The links of other nodes are logins,
 * too, so after a restart of all nodes none would ever have a quorum again.  Therefore such triggers never fire for members of quorum_peer, and, while
 * this node has no quorum, not for superusers, who could switch them off anyway.
 *
 * The server fires them right after the first transaction of a session, in which it has looked up role and database; so that is where they are skipped.
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "utils/acl.h"

#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/fixed_settings.h"
#include "transaction/sessions/login_triggers.h"

static bool
is_peer(void)
{
	Oid			role = get_role_oid("quorum_peer", true);

	return OidIsValid(role) && is_member_of_role_nosuper(GetSessionUserId(), role);
}

static bool
has_no_quorum(void)
{
	/* The file, since after a start the first logins may come before the consensus worker. */
	return pg_atomic_read_u32(&QuorumShmem->may_write) == 0 && identity_exists();
}

pg_attribute_hot void
login_triggers_xact(XactEvent event)
{
	static bool is_done = false;
	const char *database;

	if (is_done || event != XACT_EVENT_PRE_COMMIT)
		return;
	is_done = true;
	if (MyProcPort == NULL)
		return;
	fix_settings_at_login();
	if (!login_triggers_will_fire())
		return;
	database = get_database_name(MyDatabaseId);
	if (database == NULL || strcmp(database, quorum_database) != 0)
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
