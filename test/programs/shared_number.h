/*
 * shared_number.h
 *	  For LD_PRELOAD libraries: a number that the test writes into a file, and that all processes see at once.
 */
#ifndef SHARED_NUMBER_H
#define SHARED_NUMBER_H

#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

/* Of the file that the environment variable names; NULL: there is none. */
static inline const volatile int64_t *
map_shared_number(const char *variable)
{
	const char *path = getenv(variable);
	int			file = path != NULL ? open(path, O_RDONLY) : -1;
	void	   *map = file >= 0 ? mmap(NULL, sizeof(int64_t), PROT_READ, MAP_SHARED, file, 0) : MAP_FAILED;

	if (file >= 0)
		close(file);
	return map != MAP_FAILED ? map : NULL;
}

#endif							/* SHARED_NUMBER_H */
