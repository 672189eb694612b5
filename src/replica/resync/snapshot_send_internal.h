/*
 * snapshot_send_internal.h
 *	  Between the files of a donor: snapshot_send.c (the list of tables, and frames),
 *	  snapshot_send_rows.c (what is asked for of one table), snapshot_send_scan.c (reading it).
 *	  Process: the backend of a peer.
 */
#ifndef QUORUM_SNAPSHOT_SEND_INTERNAL_H
#define QUORUM_SNAPSHOT_SEND_INTERNAL_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/pg_list.h"
#include "storage/block.h"
#include "storage/buffile.h"
#include "utils/relcache.h"
#include "utils/snapshot.h"
#include "utils/tuplestore.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/wait.h"
#include "log/rows/table_rows.h"
#include "replica/resync/snapshot_format.h"

#define BYTES_PER_FRAME (256 * 1024)

/* Where frames go, and how many have gone. */
typedef struct FrameStream
{
	uint64		frames;
	MemoryContext frame_context;	/* outlives the rows that fill a frame */
	Deadline	progress_due;	/* unless another frame is sent before */
	uint64		rows_seen;
	BufFile    *spool;			/* if not NULL, frames go there and not to the receiver */

	/* snapshot_send_scan.c */
	Relation	relation;		/* that is being read, or NULL */
	List	   *relids;			/* it, its TOAST table and that table's index */
	bool		is_locked;		/* all of those are, and send_scan_unlock() may release them */
	Deadline	unlock_due;
	BlockNumber page_count;
} FrameStream;

/* Errors unless this node may give its tables away, and the transaction has one snapshot and writes nothing.  Fills in *identity, and pins the catalogs. */
extern void send_check_request(NodeIdentity *identity, const char *procedure);

/* COPY OUT begins, and ends. */
extern void send_stream_begin(FrameStream *stream);
extern void send_stream_end(void);

/* A frame in the current memory context; it is gone once it was sent. */
extern void send_frame_begin(StringInfo frame, SnapshotFrameKind kind);
extern void send_frame(FrameStream *stream, StringInfo frame);

/* The frame P, if it is due: the receiver must not take us for dead while there is nothing to send. */
extern void send_progress(FrameStream *stream);

/* Sends the spooled frames, and closes the spool. */
extern void send_spool(FrameStream *stream);

/* The frames R of all rows of a relation.  Returns false if it no longer has the snapshot's file. */
extern bool send_all_rows(FrameStream *stream, Oid relid, uint64 *row_count);

/* The same for rows of that relation that were read before; returns their number. */
extern uint64 send_stored_rows(FrameStream *stream, Oid relid, Tuplestorestate *rows);

/* The frame E. */
extern void send_table_end(FrameStream *stream, Oid relid, uint64 row_count);

/* ---- snapshot_send_scan.c ---- */

/* Opens stream->relation without keeping it locked, and closes it. */
extern void send_scan_begin(FrameStream *stream, Oid relid);
extern void send_scan_end(FrameStream *stream);

/* A TableScanner for a FrameStream.  Also returns false if the snapshot's file is gone. */
extern bool send_scan_visit(void *stream, TableSlotVisitor visitor, void *context);

/* Before each wait for the receiver. */
extern void send_scan_unlock(FrameStream *stream);

/* Takes ACCESS SHARE on all these relations, and sends frames P while it cannot. */
extern void send_await_locks(FrameStream *stream, const List *relids);

#endif							/* QUORUM_SNAPSHOT_SEND_INTERNAL_H */
