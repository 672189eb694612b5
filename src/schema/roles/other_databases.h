/*
 * other_databases.h
 *	  Refuses changes to roles, and to the replicated database, that are made from another database.
 */
#ifndef QUORUM_OTHER_DATABASES_H
#define QUORUM_OTHER_DATABASES_H

#include "postgres.h"

/* Call in _PG_init. */
extern void other_databases_init(void);

#endif							/* QUORUM_OTHER_DATABASES_H */
