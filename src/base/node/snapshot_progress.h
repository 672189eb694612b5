/*
 * snapshot_progress.h
 *	  How far a copy of the tables from another node has come: written by the apply worker, read by views and by join_cluster().
 *
 * It lives in shared memory, under QuorumShmem->lock; the last copy stays visible until the next or until the server ends.
 */
#ifndef QUORUM_SNAPSHOT_PROGRESS_H
#define QUORUM_SNAPSHOT_PROGRESS_H

#include "postgres.h"

#include "utils/timestamp.h"

#include "base/util/shared_area.h"

/* In the order in which they occur; an attempt that fails goes to WAITING, and from there begins again. */
typedef enum SnapshotPhase
{
	SNAPSHOT_NONE = 0,			/* none since the server was started */
	SNAPSHOT_CONNECTING,		/* to a donor */
	SNAPSHOT_LOG_STATE,			/* receiving what follows from the log up to the snapshot */
	SNAPSHOT_TABLES,			/* making and emptying tables */
	SNAPSHOT_COMPARING,			/* sums of rows here with those of the donor */
	SNAPSHOT_ROWS,				/* receiving rows */
	SNAPSHOT_INDEXES,			/* building the indexes of a table */
	SNAPSHOT_COMMITTING,
	SNAPSHOT_WAITING,			/* the last attempt failed; another one follows by itself */
	SNAPSHOT_DONE
} SnapshotPhase;

typedef struct SnapshotProgress
{
	SnapshotPhase phase;
	char		donor[NAMEDATALEN]; /* empty: not chosen yet */
	uint64		index;			/* the tables are copied as they were there; 0: not known yet */
	char		schema_name[NAMEDATALEN];	/* the table that is being copied; empty: none */
	char		table_name[NAMEDATALEN];
	uint32		tables_total;
	uint32		tables_done;
	uint64		rows_copied;	/* of all tables, in this attempt */
	uint64		rows_kept;		/* in tables that were compared */
	uint64		rows_deleted;	/* the same */
	uint64		bytes_received;
	uint64		bytes_estimated;	/* size of the tables on the donor; what is received is of another size, but of the same order */
	uint32		attempts;
	TimestampTz started_at;		/* of this attempt */
	TimestampTz changed_at;		/* when the phase was entered */
	char		changed_references[2048];	/* the result of referenced_rows_check() */
} SnapshotProgress;

static inline const char *
snapshot_phase_name(SnapshotPhase phase)
{
	switch (phase)
	{
		case SNAPSHOT_NONE:
			return "none";
		case SNAPSHOT_CONNECTING:
			return "connecting";
		case SNAPSHOT_LOG_STATE:
			return "receiving log state";
		case SNAPSHOT_TABLES:
			return "preparing tables";
		case SNAPSHOT_COMPARING:
			return "comparing rows";
		case SNAPSHOT_ROWS:
			return "copying rows";
		case SNAPSHOT_INDEXES:
			return "building indexes";
		case SNAPSHOT_COMMITTING:
			return "committing";
		case SNAPSHOT_WAITING:
			return "waiting to retry";
		case SNAPSHOT_DONE:
			return "done";
	}
	return "unknown";
}

extern const SharedArea snapshot_progress_area;

/* The apply worker writes it.  A reader of more than one field takes a copy. */
extern SnapshotProgress *SnapshotShmem;
extern void snapshot_progress_get(SnapshotProgress *progress);

static inline bool
snapshot_attempt_is_running(void)
{
	SnapshotPhase phase = *(volatile SnapshotPhase *) &SnapshotShmem->phase;

	return phase != SNAPSHOT_NONE && phase != SNAPSHOT_WAITING && phase != SNAPSHOT_DONE;
}

/* The node belongs to no cluster, so an earlier resync is no longer shown. */
extern void snapshot_progress_forget(void);

#endif							/* QUORUM_SNAPSHOT_PROGRESS_H */
