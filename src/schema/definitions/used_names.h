/*
 * used_names.h
 *	  Refuses a COMMIT if another transaction has renamed a role or a schema that its DDL names.
 *
 * PostgreSQL renames these without waiting for the statements that have used them.  Replicas would
 * run such a statement after the rename, when the name may belong to another object.  The comparison
 * of definitions misses that if the statement changed no definition on the origin, as when it grants
 * a privilege again, or changes a membership.
 *
 * Process: client backends on the origin.
 */
#ifndef QUORUM_USED_NAMES_H
#define QUORUM_USED_NAMES_H

#include "postgres.h"

/* Before the statement runs, so that a rename during it counts too. */
extern void used_names_note(const char *statement);

/* Raises 40001.  The caller must keep other DDL from committing (confirm_serialize_commits()). */
extern void used_names_check(void);

#endif							/* QUORUM_USED_NAMES_H */
