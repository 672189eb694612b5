/*
 * sql_functions.h
 *	  Finds SQL functions that may call a given function.  Where such calls are replaced before
 *	  planning, the planner must not inline the SQL function.  Also finds the replacements.
 */
#ifndef QUORUM_SQL_FUNCTIONS_H
#define QUORUM_SQL_FUNCTIONS_H

#include "postgres.h"

/* Is it a user's function in SQL whose body has that name, or a call of that function? */
extern bool sql_function_may_call(Oid function, const char *name, Oid called);

/* The function of that signature in schema quorum.  InvalidOid if the extension is missing, or too old to have it. */
extern Oid	own_function_oid(const char *name, int count, const Oid *types);

#endif							/* QUORUM_SQL_FUNCTIONS_H */
