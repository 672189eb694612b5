/*
 * other_databases.h
 *	  Refuses changes to roles, and to the replicated database, that are made from another database.
 */
#ifndef QUORUM_OTHER_DATABASES_H
#define QUORUM_OTHER_DATABASES_H

#include "postgres.h"

#include "access/xact.h"

/* Called by hooks.c at the events of each transaction. */
extern void other_databases_xact(XactEvent event);

#endif							/* QUORUM_OTHER_DATABASES_H */
