/*
 * streaming_apply.h
 *	  Streaming apply: other nodes' large transactions are applied while their chunks arrive, so
 *	  that they cause no long wait when they commit.
 *
 * The apply worker skips chunks, since they have no effect by themselves.  For a transaction with
 * several chunks it starts a separate worker (streaming_worker.c), which applies them in a local
 * transaction and waits.  When the final entry is certified and next in commit order, the apply
 * worker hands it to that worker.  Until then, the worker is treated like any local client: it is
 * aborted if it blocks an entry, and the apply worker later applies the large transaction from the
 * log.  So these workers affect only latency.
 *
 * The same workers confirm DDL and removed keys (confirm_request.h).  On a request they apply the whole
 * transaction, answer, and keep it open, so the work is done only once and the log continues meanwhile.
 * Migrations come in series, so such a worker waits a while for the next one, unless it has had to join
 * the apply worker's lock group (ipc/apply/companion.h).
 *
 * Chunks may also arrive while the transaction still runs (transaction/commit/early_chunks.h).
 *
 * If there is no slot of max_worker_processes for it (ipc/apply/worker_slots.h), a transaction waits in
 * a queue.  Its writer sees that in this node's reports, and holds the final entry back
 * (transaction/commit/stream_wait.h).  The queue is in log order, so that all replicas work on the same
 * transactions.
 *
 * Shared memory: a slot for each transaction or idle worker, protected by a spinlock.
 */
#ifndef QUORUM_STREAMING_APPLY_H
#define QUORUM_STREAMING_APPLY_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "ipc/status/node_report.h"
#include "log/entries/chosen_log.h"
#include "log/entries/writeset.h"

extern const SharedArea streaming_area;

/* ---- apply worker ---- */

/* Call before skipping a chunk. */
extern void streaming_note_chunk(const LogItem *item);

/*
 * These are for the transaction of a request for confirmation.  Only one that may wait joins the queue
 * if workers are scarce.  It counts as started while it is there.
 */
extern void streaming_start(const LogItem *request, uint64 group, uint32 tag, bool may_wait, bool as_companion);
extern bool streaming_is_started(const LogItem *request, uint64 group);
extern void streaming_cancel(const LogItem *request, uint64 group);

/* The same, but only if the transaction is still waiting for a worker. */
extern void streaming_leave_queue(const LogItem *request, uint64 group);

/* Starts workers for the queue.  While there is a queue, call it at least this often. */
#define STREAMING_QUEUE_POLL_MS 10
extern void streaming_start_queued(void);

/*
 * Ends a worker that does not have its final entry, to free its slot.  Its transaction returns to the
 * queue.  Returns false if there is none.
 */
extern bool streaming_evict_busy(void);

/* Wakes the streaming apply workers after the applied index has advanced. */
extern void streaming_wake(void);

/*
 * Call for a certified entry that is next in commit order.  Returns true if a streaming apply
 * worker has applied it and advanced the applied index, or false if the caller must apply it.
 */
extern bool streaming_finish(const LogItem *item);

/* ---- any process ---- */

extern bool streaming_has_queue(void);

/* The transactions that have a worker or wait for one. */
extern int	streaming_count(void);

/* Describes up to REPORT_MAX_STREAMS of them, those with a worker first.  Returns the number. */
extern int	streaming_list_streams(ReportedStream *streams);

/* Tells an idle worker to exit.  Returns false if there is none. */
extern bool streaming_evict_idle(void);

/* ---- lock watcher ---- */

/* Aborts a streaming apply worker.  Returns false if pid is not one, or already has its final entry. */
extern bool streaming_abort_worker(int pid);

/* Is that process a streaming apply worker that does not have its final entry yet? */
extern bool streaming_is_working(int pid);

/*
 * Iterates over the workers that are applying a final entry, and therefore must not be blocked.
 * Start with *slot = 0.  Returns the next pid, or 0 at the end.
 */
extern int	streaming_next_with_final_entry(int *slot);

/* ---- streaming_worker.c ---- */

typedef struct StreamingTask
{
	uint32		origin;
	uint64		incarnation;
	uint64		group;
	uint64		first_index;	/* of its first chunk, or of the request */
	bool		is_for_request; /* it was started by a request for confirmation */
	uint32		database_tag;
	bool		is_early;		/* it was started before the transaction's COMMIT */
	bool		is_companion;	/* see ipc/apply/companion.h */
} StreamingTask;

/* Attaches this process to its slot until it exits.  Returns false if the task is gone. */
extern bool streaming_begin(Datum argument, StreamingTask *task);

/* After a commit: offers this process for the next transaction.  Returns false if none came. */
extern bool streaming_linger(StreamingTask *task);

/* Records that the transaction is being confirmed, for the request at that index. */
extern void streaming_note_request(uint64 index);

/* While this is set, sessions that block the worker get only the grace period, as in a confirmation. */
extern void streaming_set_insisting(bool is_insisting);

/*
 * These three are safe in a signal handler.  A transaction is outdated if its primary is lost or has
 * been replaced.
 */
extern bool streaming_is_confirming(void);
extern bool streaming_is_insisting(void);
extern bool streaming_is_outdated(void);

/* Returns the index of the final entry, or 0 if it has not been handed over yet. */
extern uint64 streaming_entry_index(void);

/* For the writer: so many chunks are applied, and lately each has taken so long. */
#define STREAMING_ALL_CHUNKS PG_UINT32_MAX	/* the rest has to wait for the final entry */
extern void streaming_report_chunks(uint32 count, uint32 chunk_us);

/*
 * For flow control, which knows only the slowest worker.
 * Reports that chunks up to that index are applied. 0 means that this worker will not continue
 * before the final entry or the next early chunk, so no sender must wait for it.
 */
extern void streaming_report_applied(uint64 index);

/* Is this a streaming apply worker without its final entry?  Lock-free, so safe in a signal handler. */
extern bool streaming_awaits_final_entry(void);

extern PGDLLEXPORT void quorum_ahead_worker_main(Datum argument);

#endif							/* QUORUM_STREAMING_APPLY_H */
