/*
 * slot_state.h
 *	  What the slots worker remembers on disk.  The file is beside the node's identity, so a backup
 *	  does not have it, and it ends with the membership.
 *
 * Process: the slots worker.
 */
#ifndef QUORUM_SLOT_STATE_H
#define QUORUM_SLOT_STATE_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/pg_list.h"

#define MAX_RESTART_POINTS 64

/* A cluster slot that this node has, or is creating. */
typedef struct KnownSlot
{
	NameData	name;
	int64		id;
} KnownSlot;

/* No entry after `index` has committed before `lsn`. */
typedef struct RestartPoint
{
	XLogRecPtr	lsn;
	uint64		index;
	int64		taken_us;		/* monotonic_us(); after a restart, when it was loaded */
} RestartPoint;

typedef struct SlotState
{
	List	   *known_slots;
	XLogRecPtr	resync_lsn;		/* local slots cannot pass this place in the WAL */
	uint64		gap_index;		/* cluster slots cannot pass this entry */
	int			point_count;	/* 0: there is no anchor */
	RestartPoint points[MAX_RESTART_POINTS];	/* oldest first; the anchor is at the first */
} SlotState;

extern SlotState slot_state;

/* Reads the file, unless slot_state is known to equal it. */
extern void slot_state_load(void);

/* Durable when it returns.  After an error, the next slot_state_load() undoes the change. */
extern void slot_state_save(void);

/* NULL: not known. */
extern KnownSlot *slot_state_find(const char *name);

/* Both save the state. */
extern void slot_state_remember(const char *name, int64 id);
extern void slot_state_forget(const char *name);

#endif							/* QUORUM_SLOT_STATE_H */
