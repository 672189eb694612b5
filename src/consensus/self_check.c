/*
 * self_check.c
 *	  Notices that this node cannot write, or admits no client (ipc/status/node_problems.h).
 *
 * A commit probe (commit_watch.c) would pass in both cases, since it extends no table and needs no
 * login.  Both problems make a leader switch over, so each must be seen directly and several times in
 * a row, unless it is a shutdown.  A tablespace is only reported: it may be one database's quota,
 * and the others can go on.
 * Rounds are counted instead of time: a server that was suspended as a whole has seen nothing.
 *
 * Process: the compactor, which runs on witnesses too and takes no heavyweight lock.  Locks: none.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/file_perm.h"
#include "common/ip.h"
#include "libpq/pqcomm.h"
#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "utils/varlena.h"

#include "base/node/shmem.h"
#include "base/util/postmaster_state.h"
#include "base/util/wait.h"
#include "consensus/self_check.h"
#include "consensus/wal_probe.h"
#include "ipc/status/config_digest.h"
#include "ipc/status/node_problems.h"

#define ROUND_MS 950			/* a little less than the compactor sleeps */

#define FULL_BYTES (1024 * 1024)
#define MIN_FREE_BYTES (16 * 1024 * 1024)	/* a full disk needs this much to count as cured */
#define UNWRITABLE_ROUNDS 3
#define TRIAL_BYTES (64 * 1024)
#define TRIAL_FILE "pgsql_tmp.quorum_trial" /* backups and pg_checksums skip this prefix */

#define KNOCK_ROUNDS 5			/* between two connections to the postmaster */
#define SILENT_ROUNDS 12
#define FAILED_FORKS 2

typedef struct SelfCheck
{
	volatile bool storage_error_was_seen;
} SelfCheck;

static SelfCheck *shared = NULL;

const SharedArea self_check_area = {
	.name = "pg_quorum self check",
	.pointer = &shared,
	.size = sizeof(SelfCheck)
};

/* ---- cannot write ---- */

/*
 * Such an error proves nothing: any client can RAISE it, and COPY to another disk or a lack of shared
 * memory gives it too.  So it only prompts a trial write.
 */
void
self_check_note_message(const ErrorData *error)
{
	if (shared != NULL &&
		(error->sqlerrcode == ERRCODE_DISK_FULL || error->sqlerrcode == ERRCODE_IO_ERROR))
		shared->storage_error_was_seen = true;
}

/* Finds what the free space does not show: a quota, a lack of inodes, a failed device. */
static const char *
try_to_write(const char *directory)
{
	char	   *path = psprintf("%s/" TRIAL_FILE, directory);
	int			fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | PG_BINARY, pg_file_create_mode);
	int			failure = fd < 0 ? errno : 0;

	if (fd >= 0)
	{
		char	   *bytes = palloc0(TRIAL_BYTES);

		(void) unlink(path);
		errno = 0;
		if (write(fd, bytes, TRIAL_BYTES) != TRIAL_BYTES || pg_fsync(fd) != 0)
			failure = errno != 0 ? errno : ENOSPC;
		close(fd);
	}
	if (failure == ENOSPC || failure == EDQUOT || failure == EIO || failure == EROFS)
		return psprintf("a write to %s failed: %s", directory, strerror(failure));
	return NULL;
}

/* NULL if the directory can be written, or if that is not known. */
static const char *
check_directory(const char *directory, bool was_unwritable, bool with_trial)
{
	const char *name = strcmp(directory, ".") == 0 ? "the data directory" : directory;
	struct statvfs disk;

	if (statvfs(directory, &disk) == 0 && disk.f_blocks > 0)
	{
		uint64		size = (uint64) disk.f_blocks * disk.f_frsize;
		uint64		needed = Min(was_unwritable ? MIN_FREE_BYTES : FULL_BYTES, size / 10);

		if ((disk.f_flag & ST_RDONLY) != 0)
			return psprintf("the file system of %s is read-only", name);
		if ((uint64) disk.f_bavail * disk.f_frsize < needed)
			return psprintf("the disk of %s is full", name);
	}
	return with_trial ? try_to_write(directory) : NULL;
}

/* The directories that every commit needs. */
static const char *
check_own_directories(bool was_unwritable, bool with_trial)
{
	static const char *const fixed[] = {".", "pg_wal", "pg_quorum"};
	const char *why = NULL;

	wal_probe_set_waiting(true);
	for (int i = 0; i < lengthof(fixed) && why == NULL; i++)
		why = check_directory(fixed[i], was_unwritable, with_trial);
	wal_probe_set_waiting(false);
	return why;
}

static const char *
check_tablespaces(bool was_unwritable, bool with_trial)
{
	const char *why = NULL;
	DIR		   *tablespaces = opendir("pg_tblspc");
	struct dirent *entry;

	if (tablespaces == NULL)
		return NULL;
	while (why == NULL && (entry = readdir(tablespaces)) != NULL)
		if (entry->d_name[0] != '.')
			why = check_directory(psprintf("pg_tblspc/%s", entry->d_name), was_unwritable, with_trial);
	closedir(tablespaces);
	return why;
}

/* Counts a round.  Returns why, if it has been seen often enough. */
static const char *
confirm(int *bad_rounds, const char *why)
{
	*bad_rounds = why == NULL ? 0 : Min(*bad_rounds + 1, UNWRITABLE_ROUNDS);
	return *bad_rounds == UNWRITABLE_ROUNDS ? why : NULL;
}

static void
check_storage(void)
{
	static int	own_rounds = 0;
	static int	tablespace_rounds = 0;
	bool		error_was_seen = shared->storage_error_was_seen;
	const char *own;
	const char *tablespace;

	shared->storage_error_was_seen = false;
	own = check_own_directories(own_rounds == UNWRITABLE_ROUNDS, error_was_seen || own_rounds > 0);
	own = confirm(&own_rounds, own);
	tablespace = check_tablespaces(tablespace_rounds == UNWRITABLE_ROUNDS,
								   error_was_seen || tablespace_rounds > 0);
	tablespace = confirm(&tablespace_rounds, tablespace);

	/* Both kinds have the same name, which a node reports only once. */
	node_problem_set_or_clear(PROBLEM_TABLESPACE_UNWRITABLE, own == NULL ? tablespace : NULL);
	node_problem_set_or_clear(PROBLEM_CANNOT_WRITE, own);
}

/* ---- admits no client ---- */

/*
 * Connects to this server's first Unix-domain socket, and sends nothing but the end of the stream.
 * The postmaster has to accept the connection and start a process, which closes it without a log
 * message.  That needs neither a password nor a free connection slot.
 */
static pgsocket
knock(bool *queue_is_full)
{
	struct addrinfo hint = {.ai_family = AF_UNIX, .ai_socktype = SOCK_STREAM};
	struct addrinfo *address = NULL;
	List	   *directories;
	char		path[MAXPGPATH];
	pgsocket	sock;

	if (!SplitDirectoriesString(pstrdup(Unix_socket_directories), ',', &directories) ||
		directories == NIL)
		return PGINVALID_SOCKET;
	UNIXSOCK_PATH(path, PostPortNumber, (char *) linitial(directories));
	if (pg_getaddrinfo_all(NULL, path, &hint, &address) != 0 || address == NULL)
		return PGINVALID_SOCKET;
	sock = socket(AF_UNIX, SOCK_STREAM, 0);
	if (sock != PGINVALID_SOCKET &&
		(!pg_set_noblock(sock) || connect(sock, address->ai_addr, address->ai_addrlen) != 0 ||
		 shutdown(sock, SHUT_WR) != 0))
	{
		*queue_is_full = errno == EAGAIN;
		closesocket(sock);
		sock = PGINVALID_SOCKET;
	}
	pg_freeaddrinfo_all(AF_UNIX, address);
	return sock;
}

/*
 * A knock fails if no process takes it.  Any other failure, such as a deleted socket file, says nothing
 * of TCP.
 */
static void
check_postmaster(void)
{
	static pgsocket sock = PGINVALID_SOCKET;
	static int	rounds_to_knock = KNOCK_ROUNDS;
	static int	silent_rounds = 0;
	static int	failed_forks = 0;
	bool		is_silent = false;

	if (sock != PGINVALID_SOCKET)
	{
		char		byte;
		ssize_t		received = recv(sock, &byte, 1, 0);

		is_silent = received < 0 && errno == EAGAIN;
		if (!is_silent)
		{
			/* The only message that can come is the postmaster's, that it could not fork. */
			failed_forks = received > 0 ? Min(failed_forks + 1, FAILED_FORKS) : 0;
			closesocket(sock);
			sock = PGINVALID_SOCKET;
		}
	}
	else if (--rounds_to_knock <= 0)
	{
		sock = knock(&is_silent);
		rounds_to_knock = is_silent ? 0 : KNOCK_ROUNDS - 1;
	}
	silent_rounds = is_silent ? Min(silent_rounds + 1, SILENT_ROUNDS) : 0;

	/* A smart shutdown lasts as long as the last session, and a pool may never close that. */
	if (server_is_stopping())
		node_problem_set(PROBLEM_ADMITS_NO_CLIENT, "the server is shutting down");
	else if (silent_rounds == SILENT_ROUNDS)
		node_problem_set(PROBLEM_ADMITS_NO_CLIENT, "the postmaster does not accept connections");
	else if (failed_forks == FAILED_FORKS || QuorumShmem->logins_are_broken)
		node_problem_set(PROBLEM_ADMITS_NO_CLIENT, "the server cannot start a session");
	else
		node_problem_clear(PROBLEM_ADMITS_NO_CLIENT);
}

void
self_check_run(void)
{
	static Deadline next_round = 0;

	if (shmem_node_id() == 0 || !interval_is_due(&next_round, ROUND_MS))
		return;
	check_storage();
	check_postmaster();
	config_digest_compare();
}
