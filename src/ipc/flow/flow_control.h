/*
 * flow_control.h
 *	  Delays commits while no replica keeps up, and shows how far behind each node is.
 *
 * The consensus worker sets the rate (consensus/flow_rule.h).  Client backends wait before they
 * propose (flow_queue.h).  Entries that are proposed outside a transaction's COMMIT, such as lock
 * renewals and requests for confirmation, never wait.
 *
 * Locks: a private spinlock.
 */
#ifndef QUORUM_FLOW_CONTROL_H
#define QUORUM_FLOW_CONTROL_H

#include "postgres.h"

#include "base/node/shmem.h"
#include "base/util/shared_area.h"
#include "ipc/flow/flow_queue.h"

typedef struct NodeBacklog
{
	uint32		node_id;
	int64		backlog_us;		/* time that it needs to apply what is committed; -1: not known */
} NodeBacklog;

typedef struct FlowState
{
	double		rate;			/* cost per second; 0: no limit */
	uint64		least_bytes;	/* a commit with fewer bytes of changes is exempt from it */
	uint32		limiting_node_id;
	bool		streams_lag;	/* see flow_rule_streams_lag() */
	uint64		best_index;		/* see flow_rule_best_index() */
	int64		current_until_us;	/* until then a read on this node would not wait for long */
	int			node_count;
	NodeBacklog nodes[QUORUM_MAX_MEMBERS];
} FlowState;

extern const SharedArea flow_control_area;

/* ---- consensus worker ---- */

extern void flow_control_publish(const FlowState *state);

/* ---- apply ---- */

/*
 * How far apply has got beyond the applied index, which moves only at a commit.  Nodes report this,
 * so that a costly batch can be told from a stuck one.
 */
typedef struct BatchProgress
{
	uint64		work;			/* a cost, as in flow_queue.h */
	uint32		entry_bytes;	/* of the changes in the current entry */
} BatchProgress;

/* Called by the one process that applies the log, before each entry, and after a rollback. */
extern void flow_control_begin_entry(uint32 change_bytes);
extern void flow_control_forget_work(void);

/* A change of that size has been applied.  Parallel workers call this too. */
extern void flow_control_count_work(uint32 bytes);

extern BatchProgress flow_control_batch_progress(uint64 applied_index);

/* ---- a committing backend ---- */

/* For a process whose few commits must not be late. */
extern void flow_control_exempt_process(void);

/* All zero for a commit that was not subject to a limit. */
typedef struct FlowPass
{
	bool		has_ticket;
	FlowTicket	ticket;
	uint64		change_bytes;
	int64		waited_us;
} FlowPass;

/*
 * Waits until a transaction with so many bytes of changes may be proposed.  Nothing is decided yet,
 * so a cancel is an ordinary one.
 */
extern FlowPass flow_control_wait(uint64 change_bytes);

/* After how long without progress a commit goes ahead. */
extern int	flow_control_longest_wait_ms(void);

/*
 * The next four are for transaction/commit/stream_wait.c.  If the replicas have lately been too slow for
 * streamed transactions, even a small one must wait until its chunks are applied.  That ends when one
 * of them, whose first chunk was sent at began_us, has got through quickly.
 */
extern bool flow_control_streams_wait(void);
extern void flow_control_note_stream(int64 began_us);

/* Makes flow control show as active for a moment. */
extern void flow_control_show_stream_wait(void);

/* Adds a wait that ends now to the statistics. */
extern void flow_control_count_wait(FlowPass *pass, int64 began_us);

/* Charges for the rest of its log entry, such as the keys, once that has been encoded. */
extern void flow_control_note_entry(const FlowPass *pass, uint64 entry_bytes, bool holds_changes);

/* ---- monitoring ---- */

/*
 * Are commits being delayed?  If so, sets the node that is the cause, and the bytes per second, which
 * are 0 if only streamed transactions wait.
 */
extern bool flow_control_is_active(double *rate, uint32 *node_id);

extern int64 flow_control_backlog_us(uint32 node_id);	/* -1: not known */

/* Is this node close enough to the end of the log that a linearizable read returns promptly? */
extern bool flow_control_node_is_current(void);

#endif							/* QUORUM_FLOW_CONTROL_H */
