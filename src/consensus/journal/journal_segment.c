/*
 * journal_segment.c
 *	  Segment files: their names, and how the next one comes to be.
 *
 * Process: the consensus worker, most of it in the thread of its journal's writer.  Of Postgres that may call only what is a mere system call, as pg_fsync()
 * is.  Nothing here knows a record.
 *
 * The next segment is made under the name `spare`, a piece at a time, so that no single batch has to wait for 16 MB of
 * zeros: zeros over the whole file, then the header, fsync, and a durable rename to the segment's name.  If `spare` is there already, as a
 * recycled segment or because a crash interrupted its making, what it holds is overwritten.
 *
 * Invariants
 *	 1. A file with a segment's name has its header, and at least JOURNAL_SEGMENT_BYTES, durably.
 *	 2. Segments come to be in ascending order and go away in ascending order, each durably before the next, so there is never a gap.
 *
 * Locks: none.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file_perm.h"
#include "miscadmin.h"
#include "storage/fd.h"

#include "base/util/file_bytes.h"
#include "consensus/journal/journal_segment.h"
#include "log/entries/chosen_log.h"
#include "log/entries/log_state_file.h"

#define SPARE_FILE_NAME "spare"
#define ZERO_BLOCK_BYTES (128 * 1024)

static const uint8 zero_block[ZERO_BLOCK_BYTES];

uint32_t
segment_crc32c(const void *bytes, size_t length)
{
	return crc_of(bytes, length);
}

/* ---- failures ---- */

bool
segment_failed(JournalFailure *failure, const char *what, const char *path)
{
	failure->error = errno;
	failure->what = what;
	failure->is_sync = false;
	strlcpy(failure->path, path, sizeof(failure->path));
	return false;
}

void
segment_report(const JournalFailure *failure, int elevel)
{
	errno = failure->error;
	ereport(failure->is_sync ? data_sync_elevel(elevel) : elevel,
			(errcode_for_file_access(),
			 errmsg("could not %s \"%s\": %m", failure->what, failure->path)));
}

/* ---- names ---- */

void
journal_segment_path(const char *directory, uint64_t segment_number, char *path, size_t capacity)
{
	snprintf(path, capacity, "%s/" JOURNAL_SEGMENT_NAME_FORMAT, directory, (unsigned long long) segment_number);
}

static int
compare_numbers(const void *a, const void *b)
{
	uint64		number_a = *(const uint64 *) a;
	uint64		number_b = *(const uint64 *) b;

	return number_a < number_b ? -1 : (number_a > number_b ? 1 : 0);
}

uint64 *
segment_list(const char *directory, int *count)
{
	int			capacity = 64;
	uint64	   *numbers = palloc(capacity * sizeof(uint64));
	DIR		   *dir = AllocateDir(directory);
	struct dirent *entry;

	*count = 0;
	if (dir == NULL && errno == ENOENT)
		return numbers;
	while ((entry = ReadDir(dir, directory)) != NULL)
	{
		unsigned long long number;
		char		name[64];

		if (sscanf(entry->d_name, JOURNAL_SEGMENT_NAME_FORMAT, &number) != 1)
			continue;
		/* scanning is lenient; only the name that we would give is ours */
		snprintf(name, sizeof(name), JOURNAL_SEGMENT_NAME_FORMAT, number);
		if (strcmp(name, entry->d_name) != 0)
			continue;
		if (*count == capacity)
		{
			capacity *= 2;
			numbers = repalloc(numbers, capacity * sizeof(uint64));
		}
		numbers[(*count)++] = number;
	}
	FreeDir(dir);
	qsort(numbers, *count, sizeof(uint64), compare_numbers);
	return numbers;
}

bool
journal_was_there(const char *directory)
{
	char		path[MAXPGPATH];

	snprintf(path, sizeof(path), "%s/%s", directory, LOG_STATE_FILE_NAME);
	return access(path, F_OK) == 0 || chosen_log_was_there(directory);
}

/* ---- files ---- */

int
segment_open(const char *directory, uint64 segment_number, char *path, JournalFailure *failure)
{
	int			fd;

	journal_segment_path(directory, segment_number, path, MAXPGPATH);
	fd = open(path, O_RDWR | PG_BINARY, pg_file_create_mode);
	if (fd < 0)
		(void) segment_failed(failure, "open file", path);
	return fd;
}

bool
segment_write(int fd, const char *path, const uint8 *bytes, size_t length, uint64 offset, JournalFailure *failure)
{
	while (length > 0)
	{
		ssize_t		written;

		errno = 0;
		written = pg_pwrite(fd, bytes, length, (off_t) offset);
		if (written < 0 && errno == EINTR)
			continue;
		if (written <= 0)
		{
			/* a write that does nothing and gives no reason means that the disk is full */
			if (errno == 0)
				errno = ENOSPC;
			return segment_failed(failure, "write file", path);
		}
		bytes += written;
		length -= (size_t) written;
		offset += (uint64) written;
	}
	return true;
}

bool
segment_zero(int fd, const char *path, uint64 from, uint64 to, JournalFailure *failure)
{
	for (; from < to; from += Min(to - from, ZERO_BLOCK_BYTES))
		if (!segment_write(fd, path, zero_block, Min(to - from, ZERO_BLOCK_BYTES), from, failure))
			return false;
	return true;
}

bool
segment_fsync(int fd, const char *path, JournalFailure *failure)
{
	if (pg_fsync(fd) == 0)
		return true;
	(void) segment_failed(failure, "fsync file", path);
	failure->is_sync = true;
	return false;
}

bool
segment_file_bytes(int fd, const char *path, uint64 *bytes, JournalFailure *failure)
{
	struct stat status;

	if (fstat(fd, &status) != 0)
		return segment_failed(failure, "stat file", path);
	*bytes = (uint64) status.st_size;
	return true;
}

/* Names that came, changed or went are so for good; some file systems have no fsync of a directory, and need none. */
static bool
sync_directory(const char *directory, JournalFailure *failure)
{
	int			fd = open(directory, O_RDONLY | PG_BINARY, 0);
	bool		is_synced;

	if (fd < 0)
		return segment_failed(failure, "open directory", directory);
	is_synced = pg_fsync(fd) == 0 || errno == EBADF || errno == EINVAL;
	if (!is_synced)
	{
		(void) segment_failed(failure, "fsync directory", directory);
		failure->is_sync = true;
	}
	close(fd);
	return is_synced;
}

static bool
rename_durably(const char *directory, const char *from, const char *to, JournalFailure *failure)
{
	if (rename(from, to) != 0)
		return segment_failed(failure, "rename file", from);
	return sync_directory(directory, failure);
}

/* ---- the next segment ---- */

/* Starts the disk on it now, so that the fsync at the end finds little left to do. */
static void
start_writing_back(int fd, uint64 offset, uint64 length)
{
#ifdef HAVE_SYNC_FILE_RANGE
	if (enableFsync)
		(void) sync_file_range(fd, (off_t) offset, (off_t) length, SYNC_FILE_RANGE_WRITE);
#endif
}

/* What `spare` holds already is of no interest, but it may be longer than an ordinary segment. */
static bool
begin_preparation(SegmentPreparation *preparation, const char *path, JournalFailure *failure)
{
	int			fd = open(path, O_RDWR | O_CREAT | PG_BINARY, pg_file_create_mode);
	uint64		bytes;

	if (fd < 0)
		return segment_failed(failure, "create file", path);
	if (!segment_file_bytes(fd, path, &bytes, failure) ||
		(bytes > JOURNAL_SEGMENT_BYTES && ftruncate(fd, JOURNAL_SEGMENT_BYTES) != 0 && !segment_failed(failure, "truncate file", path)))
	{
		close(fd);
		return false;
	}
	preparation->fd = fd;
	preparation->zeroed_bytes = 0;
	return true;
}

static bool
finish_preparation(SegmentPreparation *preparation, const char *directory, const char *spare_path,
				   const JournalFormat *format, uint64 segment_number, JournalFailure *failure)
{
	char		path[MAXPGPATH];
	uint8_t		header[JOURNAL_HEADER_BYTES];

	journal_encode_segment_header(format, segment_number, header);
	journal_segment_path(directory, segment_number, path, sizeof(path));
	if (!segment_write(preparation->fd, spare_path, header, sizeof(header), 0, failure) ||
		!segment_fsync(preparation->fd, spare_path, failure) ||
		!rename_durably(directory, spare_path, path, failure))
		return false;
	close(preparation->fd);
	preparation->fd = -1;
	return true;
}

SegmentStep
segment_prepare(SegmentPreparation *preparation, const char *directory, const JournalFormat *format,
				uint64 segment_number, uint32 budget_bytes, JournalFailure *failure)
{
	char		spare_path[MAXPGPATH];
	uint32		end;

	snprintf(spare_path, sizeof(spare_path), "%s/%s", directory, SPARE_FILE_NAME);
	if (preparation->fd < 0 && !begin_preparation(preparation, spare_path, failure))
		return SEGMENT_FAILED;

	end = Min(JOURNAL_SEGMENT_BYTES - preparation->zeroed_bytes, budget_bytes) + preparation->zeroed_bytes;
	if (!segment_zero(preparation->fd, spare_path, preparation->zeroed_bytes, end, failure))
		return SEGMENT_FAILED;
	start_writing_back(preparation->fd, preparation->zeroed_bytes, end - preparation->zeroed_bytes);
	preparation->zeroed_bytes = end;
	if (end < JOURNAL_SEGMENT_BYTES)
		return SEGMENT_BEGUN;
	return finish_preparation(preparation, directory, spare_path, format, segment_number, failure) ? SEGMENT_READY : SEGMENT_FAILED;
}

bool
segment_recycle(SegmentPreparation *preparation, const char *directory, uint64 first, uint64 end, JournalFailure *failure)
{
	char		path[MAXPGPATH];
	char		spare_path[MAXPGPATH];

	snprintf(spare_path, sizeof(spare_path), "%s/%s", directory, SPARE_FILE_NAME);
	for (uint64 segment_number = first; segment_number < end; segment_number++)
	{
		journal_segment_path(directory, segment_number, path, sizeof(path));
		if (segment_number == first && preparation->fd < 0)
		{
			if (!rename_durably(directory, path, spare_path, failure))
				return false;
		}
		else if (unlink(path) != 0)
			return segment_failed(failure, "remove file", path);
		else if (!sync_directory(directory, failure))
			return false;
	}
	return true;
}
