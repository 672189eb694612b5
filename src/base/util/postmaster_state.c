/*
 * postmaster_state.c
 *	  Tells a process of the server whether a shutdown has begun.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "storage/fd.h"
#include "utils/pidfile.h"

#include "base/util/postmaster_state.h"

/* The postmaster's lock file, as miscinit.c names it. */
#define POSTMASTER_LOCK_FILE "postmaster.pid"

/* The postmaster writes its state into its lock file, and tells it nowhere else. */
bool
server_is_stopping(void)
{
	char		content[2048];
	char	   *line = content;
	ssize_t		length;
	int			fd = OpenTransientFile(POSTMASTER_LOCK_FILE, O_RDONLY | PG_BINARY);

	if (fd < 0)
		return false;
	length = read(fd, content, sizeof(content) - 1);
	CloseTransientFile(fd);
	content[Max(length, 0)] = '\0';
	for (int i = 1; i < LOCK_FILE_LINE_PM_STATUS; i++)
	{
		line = strchr(line, '\n');
		if (line == NULL)
			return false;
		line++;
	}
	return strncmp(line, PM_STATUS_STOPPING, strlen(PM_STATUS_STOPPING)) == 0;
}
