/*
 * join_upgrade.c
 *	  Has a joining server had the application's upgrades?  See the header.
 *
 * A resumption gives the tables new IDs.  So a server that has had a table under its present ID has had
 * all upgrades of it.  quorum.upgraded_table keeps those IDs after a leave, and a dump carries them.  A
 * row with ID 0 is the operator's word for all tables (api/marked_tables/suspend.c).
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "utils/lsyscache.h"

#include "api/cluster/join_upgrade.h"
#include "base/catalog/extension_version.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/node/former_member.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "schema/marked_tables/suspension.h"

/* The users' marked tables, if the history has a resumption. */
static const char upgraded_tables_query[] =
	"SELECT table_id, schema_name, table_name FROM quorum.replicated_table AS r WHERE schema_name <> 'quorum'"
	" AND NOT EXISTS (SELECT FROM quorum.replicated_schema WHERE schema_name IN (r.schema_name, ''))"
	" AND EXISTS (SELECT FROM quorum.table_ddl WHERE table_id = 0) ORDER BY 2, 3";

/* A member's standby or backup takes part in the suspension as that member does. */
static void
refuse_suspension(PeerConnection *leader)
{
	PeerResult *suspended = peer_query(leader, SUSPENDED_IDS_QUERY, 0, NULL);

	for (int i = 0; i < suspended->row_count; i++)
	{
		uint64		table_id = (uint64) pg_strtoint64(suspended->rows[i][0]);

		if (!suspended_table_has_id(table_id) && replicated_table_by_id(table_id) == NULL)
			suspension_refuse_join();
	}
}

static void
refuse_old_tables(PeerConnection *leader)
{
	PeerResult *tables = peer_query(leader, upgraded_tables_query, 0, NULL);

	for (int i = 0; i < tables->row_count; i++)
	{
		char	  **row = tables->rows[i];
		Oid			relid = relation_in_schema(row[1], row[2]);

		/* If the table is still marked or suspended here, the log or the resync finds what it has missed. */
		if (!OidIsValid(relid) || relation_is_marked_or_suspended(relid) ||
			internal_query_value("SELECT 1 FROM quorum.upgraded_table WHERE table_id IN (0, $1::int8)",
								 TEXT_PARAMETER(row[0])) != NULL)
			continue;
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this server may not have had the latest upgrade of table %s", qualified_name_of(relid)),
				 errdetail("The members have upgraded their application in a suspension. If this server ran those "
						   "migrations after the join, they would change the shared rows a second time."),
				 errhint("Run the application's upgrade on this server, and confirm that by calling "
						 "quorum.resume_tables() here, after loading the library and creating the extension. Then "
						 "repeat the join.")));
	}
}

void
check_upgrade_ahead(PeerConnection *leader)
{
	peer_send_ahead(leader, SUSPENDED_IDS_QUERY, 0, NULL);
	peer_send_ahead(leader, upgraded_tables_query, 0, NULL);
}

void
check_upgrade_before_join(PeerConnection *leader)
{
	const FormerMember *former = former_member_get();
	bool		is_rejoining = former != NULL && former->is_rejoining;

	refuse_suspension(leader);

	/* A rejoin has refused tables that were suspended, by their IDs. */
	if (!is_rejoining && extension_age() == EXTENSION_CURRENT)
		refuse_old_tables(leader);
}

void
note_upgrades_before_leaving(void)
{
	if (extension_age() == EXTENSION_CURRENT && (replicated_tables_exist() || suspended_tables_exist()))
		internal_query_run("DELETE FROM quorum.upgraded_table;"
						   " INSERT INTO quorum.upgraded_table SELECT table_id FROM quorum.replicated_table AS r"
						   " WHERE schema_name <> 'quorum' AND EXISTS (SELECT FROM quorum.table_ddl WHERE table_id = 0)");
}
