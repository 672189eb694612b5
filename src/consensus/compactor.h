/*
 * compactor.h
 *	  How the consensus worker asks the compactor for a log snapshot.
 */
#ifndef QUORUM_COMPACTOR_H
#define QUORUM_COMPACTOR_H

#include "postgres.h"

extern Size compactor_shmem_size(void);
extern void compactor_shmem_startup(void);

/* No request is waiting or in progress. */
extern bool compactor_is_idle(void);

/* Asks the idle compactor for a log snapshot at this index. */
extern void compactor_request(uint64 index);

#endif							/* QUORUM_COMPACTOR_H */
