/*
 * adopt.h
 *	  Replicating the database of a cluster's only member.  Process: client backend.
 */
#ifndef QUORUM_ADOPT_H
#define QUORUM_ADOPT_H

#include "postgres.h"

/*
 * For quorum.replicate_database(): adopts the database in the caller's transaction.  False: this is
 * no case for an adoption, and nothing was changed.
 */
extern bool adopt_in_this_transaction(void);

#endif							/* QUORUM_ADOPT_H */
