/*
 * applied_tables.h
 *	  Tells extensions that rely on triggers which tables an apply worker has changed.
 */
#ifndef QUORUM_APPLIED_TABLES_H
#define QUORUM_APPLIED_TABLES_H

#include "postgres.h"

#include "access/xact.h"

/* Called by hooks.c at the events of each transaction. */
extern void applied_tables_xact(XactEvent event);

#endif							/* QUORUM_APPLIED_TABLES_H */
