/*
 * c_functions.h
 *	  Recognizes an extension's C functions by their link symbols, which, unlike names and schemas,
 *	  are the same on every server, and which only a superuser can choose.
 */
#ifndef QUORUM_C_FUNCTIONS_H
#define QUORUM_C_FUNCTIONS_H

#include "postgres.h"

#include "fmgr.h"

/* False also if the function is not written in C, or is InvalidOid. */
extern bool c_function_is(Oid function, const char *symbol);

/* Loads a symbol from the library of a C function.  Raises an error if the library lacks it. */
extern PGFunction c_function_in_same_library(Oid function, const char *symbol);

#endif							/* QUORUM_C_FUNCTIONS_H */
