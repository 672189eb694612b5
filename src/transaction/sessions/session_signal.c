/*
 * session_signal.c
 *	  Signals a backend to abort its transaction, if possible without ending the session.  Runs in
 *	  the lock watcher and in client backends.
 *
 * The sender cannot know what the backend is doing when the signal arrives.  There are three cases:
 *	 - It is waiting for the client's next command.  It ignores a cancel request then, but processes
 *	   invalidation messages on a catch-up interrupt.  A message for a cache on which only
 *	   idle_abort.c has a callback makes it abort the transaction.
 *	 - It is running a statement, which SIGINT cancels.  Locks held by enclosing savepoints are
 *	   released when it next waits for the client.
 *	 - It is waiting for the client within a statement: COPY gets no data, or a result is not read.
 *	   Only terminating the session interrupts that.
 *
 * Invariant: a signal is sent only while holding the lock, after checking that the transaction is
 * still running.  A transaction that ends takes the lock after it has left the ProcArray.  So no
 * signal for it can be sent later and cancel the session's next transaction.
 *
 * Locks: one LWLock, for as long as it takes to send three signals.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "pgstat.h"
#include "storage/lwlock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/procsignal.h"
#include "storage/sinval.h"
#include "utils/backend_status.h"
#include "utils/syscache.h"
#include "utils/wait_event.h"

#include "base/util/compat.h"
#include "transaction/sessions/session_signal.h"

#define TRANCHE "pg_quorum_sessions"
#define MAX_SIGNALS 3			/* to one backend: SIGUSR1, SIGINT and SIGTERM */
#define ANY_BACKEND_ID (-1)			/* SendProcSignal() searches by pid */

static LWLock *signal_lock = NULL;

static void
initialize_shared(void)
{
	signal_lock = &(GetNamedLWLockTranche(TRANCHE))[0].lock;
}

const SharedArea session_signal_area = {
	.name = TRANCHE,
	.has_lock = true,
	.initialize = initialize_shared
};

/* ---- lock watcher ---- */

/* The hash value is arbitrary: each recipient checks whether its own transaction must abort. */
static void
send_invalidation(void)
{
	SharedInvalidationMessage message;

	memset(&message, 0, sizeof(message));
	message.cc.id = SESSION_SIGNAL_CACHE;
	message.cc.dbId = InvalidOid;
	message.cc.hashValue = 0x51554f52;
	SendSharedInvalidMessages(&message, 1);
}

static bool
is_still_running(const PGPROC *process, int pid, LocalTransactionId transaction)
{
	return process != NULL && *(volatile const int *) &process->pid == pid &&
		*(volatile const LocalTransactionId *) &LOCAL_XID(process) == transaction;
}

void
session_signal_abort(int pid, VirtualTransactionId transaction)
{
	PGPROC	   *process = BackendPidGetProc(pid);

	send_invalidation();
	LWLockAcquire(signal_lock, LW_EXCLUSIVE);
	if (is_still_running(process, pid, transaction.localTransactionId))
	{
		(void) SendProcSignal(pid, PROCSIG_CATCHUP_INTERRUPT, ANY_BACKEND_ID);
		(void) kill(pid, SIGINT);
	}
	LWLockRelease(signal_lock);
}

/* A session that is idle in a transaction will process the message, however late on a busy machine. */
static bool
is_idle(int pid)
{
	int			count = pgstat_fetch_stat_numbackends();
	BackendState state = STATE_UNDEFINED;

	for (int i = 1; i <= count; i++)
	{
		const LocalPgBackendStatus *backend = pgstat_get_local_beentry_by_index(i);

		if (backend != NULL && backend->backendStatus.st_procpid == pid)
			state = backend->backendStatus.st_state;
	}
	pgstat_clear_backend_activity_snapshot();
	return state == STATE_IDLEINTRANSACTION || state == STATE_IDLEINTRANSACTION_ABORTED;
}

void
session_signal_end_if_silent(int pid, VirtualTransactionId transaction)
{
	PGPROC	   *process = BackendPidGetProc(pid);
	uint32		event = process != NULL ? *(volatile uint32 *) &process->wait_event_info : 0;

	if ((event != WAIT_EVENT_CLIENT_READ && event != WAIT_EVENT_CLIENT_WRITE) || is_idle(pid))
		return;
	LWLockAcquire(signal_lock, LW_EXCLUSIVE);
	if (is_still_running(process, pid, transaction.localTransactionId))
		(void) kill(pid, SIGTERM);
	LWLockRelease(signal_lock);
}

/* ---- client backends ---- */

void
session_signal_self(void)
{
	send_invalidation();
	catchupInterruptPending = true;
}

/*
 * A signal that was sent may not have been delivered yet.  POSIX guarantees that at least one
 * pending signal is delivered before sigprocmask() returns, whatever its arguments.  A user's
 * cancel request at this very moment is cleared with ours, but it could only have affected the next
 * statement of a procedure.
 */
void
session_signal_settle(void)
{
	sigset_t	none;

	/* Wait for a sender that saw the transaction still running. */
	LWLockAcquire(signal_lock, LW_SHARED);
	LWLockRelease(signal_lock);
	sigemptyset(&none);
	for (int i = 0; i < MAX_SIGNALS; i++)
		(void) sigprocmask(SIG_BLOCK, &none, NULL);
	QueryCancelPending = false;
}
