/*
 * own_sessions.c
 *	  Recognizes and protects the sessions that pg_quorum opens as a client; see the header.
 *
 * Process: client backends and walsenders.  Any client can choose its application_name, so that alone
 * must never give a session more than SET would.
 *
 * Locks: none.
 */
#include "postgres.h"
#undef ENABLE_GSS				/* libpq-be.h would need missing headers; Port is the same without */

#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "utils/acl.h"

#include "base/util/fixed_settings.h"
#include "base/util/owner_rights.h"
#include "transaction/sessions/own_sessions.h"

static bool is_own_session = false;

static bool
begins_with(const char *text, const char *prefix)
{
	return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0;
}

void
own_sessions_note_login(const Port *port, int status)
{
	is_own_session = status == STATUS_OK &&
		(begins_with(port->application_name, INTERNAL_APPLICATION_PREFIX) ||
		 begins_with(port->application_name, "quorumctl"));
	if (is_own_session)
		database_settings_expect();
}

void
own_sessions_end_login(void)
{
	if (!is_own_session)
		return;
	database_settings_undo();
	fix_settings_at_login();

	/* That includes superusers.  Any other role could gain by running a function as its owner. */
	if (OidIsValid(MyDatabaseId) && is_member_of_role(GetSessionUserId(), get_role_oid("quorum_peer", true)))
		owner_rights_watch_session();
}
