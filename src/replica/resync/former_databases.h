/*
 * former_databases.h
 *	  A server that rejoins with its rows takes back the databases that were replicated when it left.
 *
 * Leaving has made them ordinary ones.  They get their old tags again (base/node/former_member.h), and are
 * then renamed, compared or dropped like those of a member (instance_copy.h).
 *
 * Process: the apply worker, in the first transaction of a copy of the instance.
 */
#ifndef QUORUM_FORMER_DATABASES_H
#define QUORUM_FORMER_DATABASES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Does nothing unless this is the initial sync of such a server.  The tags are given as OIDs. */
extern void former_databases_take_back(const List *donors_tags);

#endif							/* QUORUM_FORMER_DATABASES_H */
