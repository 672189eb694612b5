/*
 * shared_area.h
 *	  How a module describes its shared memory.  pg_quorum.c lists the areas, and creates them in the
 *	  postmaster, at startup and after a crash.  All other processes inherit the pointers.
 */
#ifndef QUORUM_SHARED_AREA_H
#define QUORUM_SHARED_AREA_H

#include "postgres.h"

typedef struct SharedArea
{
	const char *name;			/* in pg_shmem_allocations */
	void	   *pointer;		/* the address of the module's pointer to the area */
	Size		size;
	Size		(*get_size) (void); /* instead of size, if that depends on settings */
	void		(*initialize) (void);	/* optional; the area is filled with zeros before */
	bool		has_lock;		/* requests a tranche of one LWLock, with the same name */
} SharedArea;

#endif							/* QUORUM_SHARED_AREA_H */
