/*
 * ahead.h
 *	  Other nodes' large transactions are performed while their pieces come, so that nobody waits for them when they are decided.
 *
 * The apply worker passes pieces over, since they take no effect.  For a group that has several of them it starts a process of its own (ahead_worker.c), which
 * performs them in a local transaction and waits.  When the last entry comes and takes effect, the apply worker leaves it to that process in its turn.  To
 * everybody else that is a client of this node until then: if it is in the way of an entry it is aborted, and then the apply worker performs the large one
 * from the log.  So nothing depends on these processes but how long others wait.
 *
 * In single-primary mode the same processes confirm DDL (confirm_request.h).  At the request they apply all of the transaction, answer, and keep it open, so the
 * DDL runs once and the log goes on meanwhile.  Migrations come in series, so such a process waits a while for the next one.
 *
 * Shared memory: a few places, under a spinlock.
 */
#ifndef QUORUM_AHEAD_H
#define QUORUM_AHEAD_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "log/entries/chosen_log.h"
#include "log/entries/writeset.h"

extern const SharedArea ahead_area;

/* ---- apply worker ---- */

/* A piece is about to be passed over. */
extern void ahead_note_piece(const LogItem *item);

/* These are for the transaction of a request for confirmation.  A start may fail for lack of a worker. */
extern void ahead_start(const LogItem *request, uint64 group);
extern bool ahead_is_started(const LogItem *request, uint64 group);
extern void ahead_cancel(const LogItem *request, uint64 group);

/* After entries have been passed: those that wait for them go on. */
extern void ahead_wake(void);

/* The entry takes effect, and its turn has come.  True: it was performed and the turn passed on; false: the caller has to do it. */
extern bool ahead_finish(const LogItem *item);

/* ---- lock watcher ---- */

/* Aborts it if that process performs ahead; false: it does not, or has its turn. */
extern bool ahead_give_way(int pid);

/* Is that process applying a transaction ahead of its turn? */
extern bool ahead_is_working(int pid);

/* The next one from *place on (0 at first) that performs an entry in its turn, whose way is to be free; 0: there are no more. */
extern int	ahead_next_in_turn(int *place);

/* ---- ahead_worker.c ---- */

typedef struct AheadTask
{
	uint32		origin;
	uint64		incarnation;
	uint64		group;
	uint64		first_index;	/* of its first piece, or of the request */
	bool		is_for_request; /* it was started by a request for confirmation */
} AheadTask;

/* False: the task is gone.  From then on the process is known, until it ends. */
extern bool ahead_begin(Datum argument, AheadTask *task);

/* After a commit: offers this process for the next transaction.  Returns false if none came. */
extern bool ahead_linger(AheadTask *task);

/* The transaction is being confirmed, since the request at that index. */
extern void ahead_note_request(uint64 index);

/* These two are safe in a signal handler.  A transaction is outdated if its writer is gone or has been replaced. */
extern bool ahead_is_confirming(void);
extern bool ahead_is_outdated(void);

/* 0: the last entry has not come to its turn yet. */
extern uint64 ahead_entry_index(void);

/* This process has performed the pieces up to that index.  0: it does not go on before its turn, so nobody is to wait for it. */
extern void ahead_note_performed(uint64 index);

/* And has not its turn yet.  Takes no lock: for signal handlers, too. */
extern bool ahead_is_before_turn(void);

extern PGDLLEXPORT void quorum_ahead_worker_main(Datum argument);

#endif							/* QUORUM_AHEAD_H */
