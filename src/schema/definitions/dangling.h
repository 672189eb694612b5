/*
 * dangling.h
 *	  Refuses a COMMIT that would leave a dependency on a dropped object.
 */
#ifndef QUORUM_DANGLING_H
#define QUORUM_DANGLING_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Raises 40001 if a changed object needs one that is gone, or if a dropped object is still needed.
 * Both lists hold ObjectAddress *, and may include what a savepoint has undone.  The caller must
 * keep other DDL from committing (confirm_serialize_commits()).
 */
extern void dangling_check(const List *changed, const List *dropped);

#endif							/* QUORUM_DANGLING_H */
