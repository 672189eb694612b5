/*
 * dead_files.h
 *	  Removes the files that a copy of the tables leaves behind when the server crashes.
 *
 * PostgreSQL removes the new files of a transaction that aborts, but not after a crash.  For a
 * copy these may be as large as the database.
 */
#ifndef QUORUM_DEAD_FILES_H
#define QUORUM_DEAD_FILES_H

#include "postgres.h"

#include "base/util/shared_area.h"

/* The apply worker, before a copy creates a file, and after the copy has committed. */
extern void dead_files_begin_copy(void);
extern void dead_files_end_copy(void);

/* The apply worker at its start, outside of a transaction. */
extern void dead_files_remove(void);

extern const SharedArea dead_files_area;

#endif							/* QUORUM_DEAD_FILES_H */
