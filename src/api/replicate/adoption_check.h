/*
 * adoption_check.h
 *	  What would stand in the way of replicating the database.  Process: client backend.
 */
#ifndef QUORUM_ADOPTION_CHECK_H
#define QUORUM_ADOPTION_CHECK_H

#include "postgres.h"

/* Both raise the first error that quorum.adoption_check() would list, and keep no locks. */
extern void adoption_check_all(void);

/* Only what DDL can change and the catalogs show; for the last check, while DDL is blocked. */
extern void adoption_check_definitions(void);

#endif							/* QUORUM_ADOPTION_CHECK_H */
