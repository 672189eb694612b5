/*
 * snapshot_send_view.c
 *	  CALL quorum.send_view(): the donor's rows of one materialized view, as frames R and E.
 *
 * Runs in the backend and the transaction of quorum.send_tables().
 *
 * REFRESH replaces the view's file, so the rows of the transaction's snapshot may be gone.  To lock
 * all views for the whole copy would make a copy and a periodic refresh abort each other.  So the
 * current rows are sent instead.  If those are newer than the snapshot, the log after the snapshot
 * has the REFRESH or DROP, which replaces them on the receiver before that has caught up.
 *
 * Locks: ACCESS SHARE on the view, only while it is sent.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/pg_class.h"
#include "fmgr.h"
#include "libpq/pqformat.h"
#include "utils/rel.h"

#include "base/catalog/replicated_schemas.h"
#include "replica/table_copy/snapshot_send_internal.h"

PG_FUNCTION_INFO_V1(quorum_send_view);

Datum
quorum_send_view(PG_FUNCTION_ARGS)
{
	NodeIdentity identity;
	FrameStream stream;
	StringInfoData frame;
	Relation	view;

	if (PG_ARGISNULL(0))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("the argument of quorum.send_view() must not be null")));
	send_check_request(&identity, "quorum.send_view()");
	view = try_relation_open(PG_GETARG_OID(0), AccessShareLock);
	if (view != NULL &&
		(view->rd_rel->relkind != RELKIND_MATVIEW || !relation_has_replicated_schema(RelationGetRelid(view))))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("\"%s\" is not a replicated materialized view", RelationGetRelationName(view))));
	send_stream_begin(&stream);
	send_frame_begin(&frame, SNAPSHOT_FRAME_TABLE_END);
	pq_sendint64(&frame, view != NULL ? send_all_rows(&stream, view, InvalidSnapshot) : 0);
	pq_sendint32(&frame, 0);	/* no sequences */
	send_frame(&stream, &frame);
	send_stream_end();
	if (view != NULL)
		relation_close(view, AccessShareLock);
	PG_RETURN_VOID();
}
