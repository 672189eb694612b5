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

/*
 * In a worker, outside a transaction, before replicate_database(): if the database can be adopted,
 * creates the triggers a few at a time, as the procedure does.
 */
extern void adopt_prepare_tables(void);

#endif							/* QUORUM_ADOPT_H */
