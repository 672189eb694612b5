/*
 * findings.h
 *	  Turns what is found in each replicated database into the node's problems
 *	  (ipc/status/node_problems.h).
 */
#ifndef QUORUM_FINDINGS_H
#define QUORUM_FINDINGS_H

#include "postgres.h"

#include "base/node/database_visit.h"

/* In the check worker or a visitor: what it has found in its own database.  NULL is nothing. */
extern void finding_set(Finding finding, const char *detail);
extern const char *finding_get(Finding finding);

/*
 * In the check worker: that many tagged databases have the finding.  The name and the detail are
 * those of the first.
 */
extern void finding_set_elsewhere(Finding finding, int count, const char *name, const char *detail);

/* A problem's detail for the database of that name, when so many others have the problem too. */
extern const char *finding_describe(const char *name, const char *detail, int others);

#endif							/* QUORUM_FINDINGS_H */
