/*
 * domain_checks.h
 *	  Checks of domains within a value, which the server runs when it reads the value: left out where the value was checked before.
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_DOMAIN_CHECKS_H
#define QUORUM_DOMAIN_CHECKS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Also the type itself, if it is one. */
extern List *domains_within(Oid type);

/* As if they had none, until the server reads them again: for a process that never needs them. */
extern void domain_checks_ignore(List *domains);

/* For a moment; an error in between must not keep them from being shown again. */
typedef struct HiddenChecks HiddenChecks;

extern HiddenChecks *domain_checks_hide(List *domains);
extern void domain_checks_show(HiddenChecks *hidden);

#endif							/* QUORUM_DOMAIN_CHECKS_H */
