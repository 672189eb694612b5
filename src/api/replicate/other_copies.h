/*
 * other_copies.h
 *	  What the other nodes have under the name of a database that is about to be adopted.
 *
 * Process: client backend, or a job.
 */
#ifndef QUORUM_OTHER_COPIES_H
#define QUORUM_OTHER_COPIES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Returns the IDs (int) of the nodes that may drop their database of that name: those on which it is
 * empty.  A node that is not listed keeps it under another name.  Raises 55000 if a node has data
 * there; with overwrite, only if that data may be newer than this node's.
 */
extern List *other_copies_to_discard(const char *name, bool overwrite);

/* A job (schema/databases/database_job.h) that raises 55000 unless its database is empty. */
extern void other_copy_check_empty(void);

#endif							/* QUORUM_OTHER_COPIES_H */
