/*
 * sql_functions.h
 *	  Finds SQL functions that may call a given function.  Where such calls are replaced before
 *	  planning, the planner must not inline the SQL function.
 */
#ifndef QUORUM_SQL_FUNCTIONS_H
#define QUORUM_SQL_FUNCTIONS_H

#include "postgres.h"

/* Is it a user's function in SQL whose body has that name, or a call of that function? */
extern bool sql_function_may_call(Oid function, const char *name, Oid called);

#endif							/* QUORUM_SQL_FUNCTIONS_H */
