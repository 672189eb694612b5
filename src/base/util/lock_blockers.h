/*
 * lock_blockers.h
 *	  Finds the transactions that a process waits for in the lock manager.
 */
#ifndef QUORUM_LOCK_BLOCKERS_H
#define QUORUM_LOCK_BLOCKERS_H

#include "postgres.h"

#include "storage/lock.h"

#include "base/util/shared_area.h"

typedef struct Blocker
{
	int			pid;
	VirtualTransactionId vxid;	/* invalid: none */
	int			member_pid;		/* the process itself, if pid is the leader of its lock group */
} Blocker;

extern const SharedArea lock_blockers_area;

/*
 * This process is preparing its transaction, and will end it too.  Until the next call, it counts as the
 * holder of that transaction's locks.
 */
extern void lock_blockers_stand_for(LocalTransactionId transaction);

/* Invalid if there is no such process.  A prepared transaction has none, and its pid is 0. */
extern VirtualTransactionId transaction_of(int pid);

/*
 * Returns a palloc'd array.  Unlike pg_blocking_pids(), this leaves out those that block only other
 * members of the process's lock group.
 */
extern Blocker *find_blockers(int pid, int *count);

/* Does any process wait for a lock that this one holds? */
extern bool is_blocking_others(void);

#endif							/* QUORUM_LOCK_BLOCKERS_H */
