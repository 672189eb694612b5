/*
 * disturb.c
 *	  Random delays and faults inside pg_quorum.  Only the build of the chaos test has this file.
 *
 * That build is compiled with -finstrument-functions, so pass() runs at every entry to a function
 * and every exit from it.  A place acts with the probability rate / (times it was passed since the
 * driver cleared the counts).  So an error handler that runs once a minute is disturbed about as
 * often as the code for a row.
 *
 * Each action can happen to a real server at that instruction: the process is not scheduled, a
 * cancel or a termination arrives, it is killed, or its queue of cache invalidations overflows.
 *
 * Process: all.  disturbances.py sets the rates, in the file that CHAOS_CONTROL names.  There are
 * no locks: a lost update only changes the odds.  lose_row() serves the fault of that name.
 */
#include "postgres.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "access/heapam.h"
#include "access/xloginsert.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/bufmgr.h"
#include "utils/guc.h"
#include "utils/inval.h"

/* disturbances.py has the same list and layout. */
typedef enum Action
{
	SLEEP,
	RESET_CACHES,
	CANCEL_CLIENT,
	END_CLIENT,
	CANCEL_WORKER,
	END_WORKER,
	CRASH,
	ACTIONS
} Action;

#define PLACE_BITS 16
#define GOLDEN_RATIO UINT64CONST(0x9E3779B97F4A7C15)

typedef struct Control
{
	uint32		rate[ACTIONS];	/* in 2^-32 */
	uint32		total_rate;		/* 0 turns everything off */
	uint32		sleep_doublings;	/* a sleep lasts 128 us, doubled up to this often */
	uint32		done[ACTIONS];
	uint32		passed[1 << PLACE_BITS];
} Control;

extern char __ehdr_start;		/* the linker's name for the start of this library */

static volatile Control *control = NULL;
static int	places_without_caches = 0;

void		__cyg_profile_func_enter(void *function, void *caller);
void		__cyg_profile_func_exit(void *function, void *caller);

__attribute__((constructor))
static void
map_control(void)
{
	const char *path = getenv("CHAOS_CONTROL");
	int			file = path ? open(path, O_RDWR) : -1;
	void	   *address;

	if (file < 0)
		return;
	address = mmap(NULL, sizeof(Control), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
	close(file);
	if (address != MAP_FAILED)
		control = address;
}

/* A generator of our own, so that the server's random numbers stay as they would be. */
static uint32
draw(void)
{
	static uint64 state;
	static int	seeded_in = 0;

	if (seeded_in != MyProcPid)
	{
		seeded_in = MyProcPid;
		state = (uint64) MyProcPid * GOLDEN_RATIO + MyStartTimestamp;
	}
	state = state * UINT64CONST(6364136223846793005) + UINT64CONST(1442695040888963407);
	return state >> 32;
}

static bool
is_session_of(const char *prefix)
{
	return MyBackendType == B_BACKEND && application_name != NULL &&
		strncmp(application_name, prefix, strlen(prefix)) == 0;
}

static bool
applies_here(Action action)
{
	/* The simulator tests consensus, and everything waits while that worker does. */
	if (MyBgworkerEntry != NULL && strcmp(MyBgworkerEntry->bgw_type, "quorum consensus") == 0 &&
		draw() % 16 != 0)
		return false;
	if (action == CANCEL_CLIENT || action == END_CLIENT)
		return is_session_of("chaos");
	if (action == CANCEL_WORKER || action == END_WORKER)
		return MyBackendType == B_BG_WORKER || is_session_of("pg_quorum ");
	return true;
}

static void
sleep_briefly(void)
{
	long		duration_us = 128L << (draw() % (control->sleep_doublings + 1));
	struct timespec rest = {duration_us / 1000000, duration_us % 1000000 * 1000};

	while (nanosleep(&rest, &rest) != 0 && errno == EINTR)
		;
}

/* The line in the log names the place; addr2line -e pg_quorum.so translates it. */
static void
raise_signal(int number, size_t place)
{
	char		line[100];
	int			length = snprintf(line, sizeof(line), "DISTURBED [%d] signal %d at 0x%zx\n",
								  MyProcPid, number, place);

	if (write(STDERR_FILENO, line, length) == length)
		kill(MyProcPid, number);
}

/* Only a server with assertions can do that. */
static void
reset_caches_for(int places)
{
	places_without_caches = places;
#ifdef DISCARD_CACHES_ENABLED
	debug_discard_caches = places > 0;
#endif
}

static void
act(Action action, size_t place)
{
	int			saved_errno = errno;

	control->done[action]++;
	if (action == SLEEP)
		sleep_briefly();
	else if (action == RESET_CACHES)
		reset_caches_for(2 + (int) (draw() % 40));
	else if (action == CRASH)
	{
		control->rate[CRASH] = 0;	/* once is enough */
		raise_signal(SIGKILL, place);
	}
	else
		raise_signal(action == CANCEL_CLIENT || action == CANCEL_WORKER ? SIGINT : SIGTERM, place);
	errno = saved_errno;
}

static inline void
pass(void *address)
{
	size_t		place = (char *) address - &__ehdr_start;
	uint64		lot;

	if (places_without_caches > 0)
		reset_caches_for(places_without_caches - 1);
	if (control == NULL || control->total_rate == 0 || !IsUnderPostmaster)
		return;

	lot = (uint64) draw() * ++control->passed[(place * GOLDEN_RATIO) >> (64 - PLACE_BITS)];
	if (lot >= control->total_rate)
		return;
	for (Action action = 0; action < ACTIONS; action++)
	{
		uint32		rate = control->rate[action];

		if (lot < rate)
		{
			if (applies_here(action))
				act(action, place);
			return;
		}
		lot -= rate;
	}
}

void
__cyg_profile_func_enter(void *function, void *caller)
{
	pass(__builtin_return_address(0));
}

void
__cyg_profile_func_exit(void *function, void *caller)
{
	pass(__builtin_return_address(0));
}

PG_FUNCTION_INFO_V1(lose_row);

/* Gives the row the hint bit of an aborted insertion.  heap_force_kill() overruns an array on a full page. */
Datum
lose_row(PG_FUNCTION_ARGS)
{
	Relation	table = table_open(PG_GETARG_OID(0), AccessShareLock);
	ItemPointer place = (ItemPointer) PG_GETARG_POINTER(1);
	Buffer		buffer = ReadBuffer(table, ItemPointerGetBlockNumber(place));
	Page		page = BufferGetPage(buffer);
	HeapTupleHeader row;

	LockBuffer(buffer, BUFFER_LOCK_EXCLUSIVE);
	row = (HeapTupleHeader) PageGetItem(page, PageGetItemId(page, ItemPointerGetOffsetNumber(place)));
	if (!PageIsAllVisible(page) && !HeapTupleHeaderIsHeapOnly(row) && (row->t_infomask & HEAP_XMAX_INVALID) != 0)
	{
		START_CRIT_SECTION();
		row->t_infomask = (row->t_infomask & ~HEAP_XMIN_COMMITTED) | HEAP_XMIN_INVALID;
		MarkBufferDirty(buffer);
		log_newpage_buffer(buffer, true);	/* or a crash would bring it back after the repair */
		END_CRIT_SECTION();
	}
	UnlockReleaseBuffer(buffer);
	table_close(table, AccessShareLock);
	PG_RETURN_VOID();
}
