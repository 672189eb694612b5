/*
 * compat_query.h
 *	  The part of compat.h that concerns query trees.
 */
#ifndef QUORUM_COMPAT_QUERY_H
#define QUORUM_COMPAT_QUERY_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* The privileges that a Query needs: a list of RTEPermissionInfo, with relid, requiredPerms and checkAsUser. */
#if PG_VERSION_NUM < 160000
#define RTEPermissionInfo RangeTblEntry
#define QUERY_PERMISSIONS(query) ((query)->rtable)
#else
#define QUERY_PERMISSIONS(query) ((query)->rteperminfos)
#endif

#endif							/* QUORUM_COMPAT_QUERY_H */
