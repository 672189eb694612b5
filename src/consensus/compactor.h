/*
 * compactor.h
 *	  How the consensus worker asks the compactor for a log snapshot.
 */
#ifndef QUORUM_COMPACTOR_H
#define QUORUM_COMPACTOR_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea compactor_area;

/* No request is waiting or in progress. */
extern bool compactor_is_idle(void);

/* Asks the idle compactor for a log snapshot at this index. */
extern void compactor_request(uint64 index);

#endif							/* QUORUM_COMPACTOR_H */
