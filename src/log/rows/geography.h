/*
 * geography.h
 *	  Reads PostGIS's geography without looking its coordinate system up in spatial_ref_sys.
 *
 * The origin has accepted the value.  Another node may have other rows in that table, or may not
 * have copied them yet.
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_GEOGRAPHY_H
#define QUORUM_GEOGRAPHY_H

#include "postgres.h"

#include "fmgr.h"

/* Replaces the function if it is the input or receive function of geography. */
extern void geography_install(FmgrInfo *read);

/* Is geography within this array, composite type or range? */
extern bool type_contains_geography(Oid type);

/* Calls the input or receive function of such a type, whose FmgrInfo must serve nothing else. */
extern Datum geography_read_container(FmgrInfo *read, Datum source, Oid parameter);

/* Steps of hooks.c, which reach the FmgrInfo that the container's function keeps for its parts. */
extern bool geography_claims(Oid function);
extern void geography_enter_function(FmgrInfo *function);

#endif							/* QUORUM_GEOGRAPHY_H */
