/*
 * consumer_connection.c
 *	  The login of a logical replication connection.
 *
 * Process: walsenders.
 */
#include "postgres.h"
#undef ENABLE_GSS				/* as in hooks.c */

#include "access/xact.h"
#include "libpq/libpq-be.h"
#include "replication/walsender.h"

#include "base/node/config.h"
#include "replica/decoding/consumer_connection.h"
#include "replica/decoding/plugin_wrapper.h"

/* The session's first transaction ends after the settings of its role and database were applied. */
static void
prepare_session(XactEvent event, void *argument)
{
	static bool is_done = false;

	if (is_done || event != XACT_EVENT_PRE_COMMIT)
		return;
	is_done = true;
	plugin_wrapper_enable();
}

void
consumer_note_login(const Port *port, int status)
{
	if (status != STATUS_OK || !am_db_walsender || strcmp(port->database_name, quorum_database) != 0)
		return;
	RegisterXactCallback(prepare_session, NULL);
}
