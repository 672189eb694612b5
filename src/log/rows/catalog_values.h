/*
 * catalog_values.h
 *	  Values that only the server makes: stored expressions and extended statistics.
 *
 * A copy of a catalog, as by CREATE TABLE AS, puts them into a replicated table.  Their types refuse
 * all input, so other nodes read them as the text or bytea that they are stored as.
 */
#ifndef QUORUM_CATALOG_VALUES_H
#define QUORUM_CATALOG_VALUES_H

#include "postgres.h"

#include "fmgr.h"

/* If the type is one of these, replaces its receive function. */
extern void catalog_values_install(FmgrInfo *receive, Oid type);

/* Raises 0A000 if the type is one of these and the value, in binary form, cannot be replicated. */
extern void catalog_values_check(Oid type, const char *bytes, uint32 length);

#endif							/* QUORUM_CATALOG_VALUES_H */
