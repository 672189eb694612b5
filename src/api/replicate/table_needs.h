/*
 * table_needs.h
 *	  What the definition of a table names beside its own parts: types, functions, collations, free-standing sequences, roles of policies.  Process: client backend.
 *
 * While a table begins to be replicated all of it has to stay as it was when it was looked at, here and on the other nodes, or they could not make the table.
 */
#ifndef QUORUM_TABLE_NEEDS_H
#define QUORUM_TABLE_NEEDS_H

#include "postgres.h"

/* A text for the next function; NULL if it needs nothing.  The table may be rolled back in between. */
extern char *table_needs(Oid relid);

/* Until the end of the transaction nobody drops, renames or changes any of it.  May wait; what is gone then has to be found out by who goes on. */
extern void table_needs_hold(const char *needs);

#endif							/* QUORUM_TABLE_NEEDS_H */
