/*
 * file_bytes.c
 *	  A small file is replaced as a whole: never seen half written, and durable on return.  Any process that may write them.  Locks: none.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "storage/fd.h"
#include "utils/builtins.h"

#include "base/util/file_bytes.h"

static void
write_and_sync(const char *path, const StringInfoData *content)
{
	int			fd = OpenTransientFile(path, O_WRONLY | O_CREAT | O_TRUNC | PG_BINARY);

	if (fd < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", path)));
	errno = 0;
	if (write(fd, content->data, content->len) != content->len)
	{
		/* a short write without a reason means that the disk is full */
		if (errno == 0)
			errno = ENOSPC;
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", path)));
	}
	if (pg_fsync(fd) != 0)
		ereport(data_sync_elevel(ERROR),
				(errcode_for_file_access(),
				 errmsg("could not fsync file \"%s\": %m", path)));
	if (CloseTransientFile(fd) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not close file \"%s\": %m", path)));
}

void
file_replace(const char *path, const char *temporary_path, const StringInfoData *content)
{
	write_and_sync(temporary_path, content);
	(void) durable_rename(temporary_path, path, ERROR);
}

bool
file_read(const char *path, Size limit, StringInfo content)
{
	int			fd = OpenTransientFile(path, O_RDONLY | PG_BINARY);
	ssize_t		length;

	if (fd < 0 && (errno == ENOENT || errno == ENOTDIR))
		return false;
	if (fd < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not open file \"%s\": %m", path)));
	initStringInfo(content);
	do
	{
		enlargeStringInfo(content, BLCKSZ);
		length = read(fd, content->data + content->len, Min(BLCKSZ, limit + 1 - content->len));
		if (length < 0)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not read file \"%s\": %m", path)));
		content->len += (int) length;
	} while (length > 0 && content->len <= limit);
	content->data[content->len] = '\0';
	CloseTransientFile(fd);
	return true;
}

bool
get_hex(const char *text, char *bytes, Size length)
{
	return strspn(text, "0123456789ABCDEF") >= 2 * length && hex_decode(text, 2 * length, bytes) == length;
}
