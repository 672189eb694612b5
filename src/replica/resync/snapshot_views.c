/*
 * snapshot_views.c
 *	  Copies the rows of the replicated materialized views from the donor.
 *
 * Process: apply worker, after the schemas are installed.
 *
 * Locks: ACCESS EXCLUSIVE on each view, to the end of the transaction.
 */
#include "postgres.h"

#include "access/xact.h"

#include "base/catalog/local_objects.h"
#include "replica/resync/snapshot_internal.h"
#include "schema/dump/copy_steps.h"
#include "schema/relations/view_changes.h"
#include "schema/relations/view_rows.h"
#include "tables/apply_internal.h"
#include "tables/indexes/analyze_queue.h"

/* As of the snapshot.  Local ones are left out, even if a replicated view has the same name here. */
static const char views_query[] =
	"SELECT c.oid, n.nspname, c.relname, c.relispopulated"
	" FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace"
	" WHERE c.relkind = 'm' AND NOT EXISTS (SELECT FROM pg_seclabel AS l"
	"  WHERE l.provider = '" LOCAL_OBJECT_PROVIDER "'"
	"  AND (l.classoid, l.objoid) IN ((c.tableoid, c.oid), (n.tableoid, n.oid)))";

static void
copy_view(SnapshotReceiver *receiver, Oid relid, Oid donor_relid)
{
	uint64		rows;

	snapshot_ask(receiver, psprintf("CALL quorum.send_view(%u)", donor_relid));
	rows = snapshot_receive_rows(receiver, relid);
	(void) writeset_read_u32(&receiver->reader);	/* no sequences */
	snapshot_check_frame_end(receiver);
	snapshot_check_answer_end(receiver);
	receiver->rows_copied += rows;
	CommandCounterIncrement();
	if (rows == 0)
		return;
	own_indexes_rebuild(relid, false);
	analyze_queue_add(relid);
}

/* The donor has read some views after its snapshot, but none after this point in the log. */
static void
note_donors_position(SnapshotReceiver *receiver)
{
	PeerResult *answer = peer_query(receiver->peer, "SELECT chosen_index FROM quorum.status", 0, NULL);

	if (answer->row_count == 1 && answer->rows[0][0] != NULL)
		view_changes_note_copy(strtou64(answer->rows[0][0], NULL, 10));
}

void
snapshot_copy_views(SnapshotReceiver *receiver)
{
	PeerResult *views = peer_query(receiver->peer, views_query, 0, NULL);

	for (int i = 0; i < views->row_count; i++)
	{
		char	  **view = views->rows[i];
		Oid			relid = view_rows_find(view[1], view[2], AccessExclusiveLock);
		bool		is_populated = view[3][0] == 't';

		if (!OidIsValid(relid))
			continue;			/* its schema is not replicated */

		/* Old rows must not pass for current ones; to read an unpopulated view is an error. */
		view_rows_renew(relid, is_populated);
		snapshot_note_table(view[1], view[2]);
		if (is_populated)
			copy_view(receiver, relid, atooid(view[0]));
		copy_step_commit();
	}
	if (views->row_count > 0)
		note_donors_position(receiver);
	snapshot_note_table("", "");
	apply_note_table(NULL, NULL);
}
