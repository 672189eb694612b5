/*
 * applied_tables.h
 *	  Tells extensions that rely on triggers which tables an apply worker has changed.
 */
#ifndef QUORUM_APPLIED_TABLES_H
#define QUORUM_APPLIED_TABLES_H

#include "postgres.h"

/* Call in _PG_init. */
extern void applied_tables_init(void);

#endif							/* QUORUM_APPLIED_TABLES_H */
