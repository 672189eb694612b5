/*
 * temporary_objects.h
 *	  Lets a mixed transaction be prepared although it has used temporary tables.
 *
 * PostgreSQL refuses that, because another session might finish the transaction, and because the
 * session's own records of its temporary tables and their files take a PREPARE for a commit.  But rows
 * follow the outcome like any others.  So it is safe if the session has the same temporary tables and
 * files whatever the outcome: the transaction may write existing ones, and create some that it drops
 * again.
 */
#ifndef QUORUM_TEMPORARY_OBJECTS_H
#define QUORUM_TEMPORARY_OBJECTS_H

#include "postgres.h"

/* Performs the ON COMMIT actions.  Raises 0A000 if the temporary tables depend on the outcome. */
extern void temporary_objects_before_prepare(void);

/* The session has left a prepared transaction to the apply worker. */
extern void temporary_objects_note_orphan(void);

#endif							/* QUORUM_TEMPORARY_OBJECTS_H */
