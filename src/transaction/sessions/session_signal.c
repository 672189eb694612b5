/*
 * session_signal.c
 *	  Tells a backend that its transaction must end, so that only the transaction does, and not the session.  Processes: lock watcher, client backends.
 *
 * Nobody knows what the backend does at the moment it hears of it, so it is told in two ways:
 *	 - It waits for its client's next command: then it takes no notice of a cancel, but it does read invalidation messages if it is asked to catch up with them.
 *	   One of a cache for which only idle_abort.c has a callback makes it abort the transaction there.
 *	 - It is at a statement: SIGINT cancels that.  What else the transaction holds, in savepoints around the statement, goes when it waits for the client again.
 *	 - It waits for its client in the middle of a statement: COPY without data, or a result that is not read.  There the server hears of nothing but the end of the
 *	   session.
 *
 * Invariant: a signal is sent only while the lock is held, and after a look that the transaction is still there.  One that ends takes the lock once it has left
 * the array of processes.  So no signal for it comes later, and the next transaction of the session is not cancelled in its place.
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
#define SIGNALS_AT_ONCE 3		/* to one backend: SIGUSR1, SIGINT and SIGTERM */
#define ANY_PLACE (-1)			/* SendProcSignal() looks for the pid */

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

/* The hash value means nothing: who reads the message asks whether his own transaction is doomed. */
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
is_under_way(const PGPROC *process, int pid, LocalTransactionId transaction)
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
	if (is_under_way(process, pid, transaction.localTransactionId))
	{
		(void) SendProcSignal(pid, PROCSIG_CATCHUP_INTERRUPT, ANY_PLACE);
		(void) kill(pid, SIGINT);
	}
	LWLockRelease(signal_lock);
}

/* One that is idle in its transaction hears of the message, however late it is on a busy machine. */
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
	if (is_under_way(process, pid, transaction.localTransactionId))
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
 * A signal that was sent may not have arrived.  By POSIX one of those that are pending has when sigprocmask() returns, whatever it is asked for.  A cancel that
 * its user sends in this very moment is lost with ours; he would have to have meant the next statement of a procedure.
 */
void
session_signal_settle(void)
{
	sigset_t	none;

	LWLockAcquire(signal_lock, LW_SHARED);
	LWLockRelease(signal_lock);
	sigemptyset(&none);
	for (int i = 0; i < SIGNALS_AT_ONCE; i++)
		(void) sigprocmask(SIG_BLOCK, &none, NULL);
	QueryCancelPending = false;
}
