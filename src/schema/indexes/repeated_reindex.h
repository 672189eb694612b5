/*
 * repeated_reindex.h
 *	  Has the other nodes repeat a client's REINDEX, and its refresh of a collation version.
 */
#ifndef QUORUM_REPEATED_REINDEX_H
#define QUORUM_REPEATED_REINDEX_H

#include "postgres.h"

#include "base/util/hook_call.h"
#include "schema/common/ddl_statement.h"

extern void repeated_reindex_utility(UtilityCall *call);

/* Keeps a replica from running ALTER COLLATION at once.  It does so after its queued rebuilds. */
extern void repeated_reindex_defer_refresh(DdlStatement *statement);

#endif							/* QUORUM_REPEATED_REINDEX_H */
