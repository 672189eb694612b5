/*
 * analyzed_tables.h
 *	  Tells the other nodes which tables a client has analyzed or vacuumed.  Process: client backend.
 */
#ifndef QUORUM_ANALYZED_TABLES_H
#define QUORUM_ANALYZED_TABLES_H

#include "postgres.h"

#include "access/xact.h"

#include "base/util/hook_call.h"

extern void analyzed_tables_utility(UtilityCall *call);

/* ANALYZE, VACUUM and REINDEX need no quorum, so they must not fail on a replica or a node that is cut off. */
extern bool maintenance_can_be_logged(void);

/* Whether a Boolean option of VACUUM or REPACK is on. */
extern bool maintenance_has_option(const List *options, const char *name);

/* Called by hooks.c at the events of each transaction. */
extern void analyzed_tables_xact(XactEvent event);

#endif							/* QUORUM_ANALYZED_TABLES_H */
