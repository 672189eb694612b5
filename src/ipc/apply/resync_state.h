/*
 * resync_state.h
 *	  What the apply worker publishes about resynchronizing this node, and the request of quorum.resync().
 *
 * replica/resync/resync.c makes the decisions.  Locks: a spinlock of its own.
 */
#ifndef QUORUM_RESYNC_STATE_H
#define QUORUM_RESYNC_STATE_H

#include "postgres.h"

#include "base/util/shared_area.h"

#define RESYNC_TEXT_BYTES 1024

typedef struct ResyncRequest
{
	uint32		donor_id;		/* 0: any node that is fit */
	bool		may_drop_local_objects;
	bool		keeps_references;
	bool		is_upgraded;	/* it comes from quorum.resume_tables() */
} ResyncRequest;

typedef struct ResyncResult
{
	int			sqlerrcode;		/* 0: success */
	char		message[RESYNC_TEXT_BYTES]; /* after a success, the local objects that were dropped */
} ResyncResult;

extern const SharedArea resync_state_area;

/*
 * For quorum.status.  is_announced tells the other nodes that a resync is about to start here, because an
 * entry keeps failing.  asks_for_clone is for "quorumctl heal" (ipc/status/clone_wait.h).
 */
extern void resync_state_publish(const char *text, bool is_announced, bool asks_for_clone);
extern char *resync_state_text(void);	/* palloc'd; empty while apply is running */
extern bool resync_state_is_announced(void);
extern bool resync_state_asks_for_clone(void);

/* Counts the copies that local references have made fail.  No retry helps then, so a join stops waiting. */
extern void resync_state_count_refusal(void);
extern uint32 resync_state_refusals(void);

/* The ID of a suspended table whose resumption this node has missed; 0 if none.  It is never cleared. */
extern void resync_state_note_late(uint64 table_id);
extern uint64 resync_state_late_table(void);

/* ---- the session that calls quorum.resync() ---- */

/* False if an earlier request has not finished. */
extern bool resync_request_submit(const ResyncRequest *request);

/* False while a request is pending. */
extern bool resync_request_poll(ResyncResult *result);

/* ---- the apply worker ---- */

/* Takes no lock. */
extern bool resync_request_is_pending(void);
extern ResyncRequest resync_request_get(void);
extern void resync_request_finish(int sqlerrcode, const char *message);

#endif							/* QUORUM_RESYNC_STATE_H */
