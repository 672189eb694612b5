/*
 * domain_checks.h
 *	  Skips the domain constraints that PostgreSQL checks when it reads a value, for values that
 *	  were checked before.
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_DOMAIN_CHECKS_H
#define QUORUM_DOMAIN_CHECKS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Lists the domains within a type, including the type itself. */
extern List *domains_within(Oid type);

/* Disables the constraints until the server reloads them.  For a process that never needs them. */
extern void domain_checks_ignore(List *domains);

/* Disable the constraints briefly.  The caller must restore them even after an error. */
typedef struct HiddenChecks HiddenChecks;

extern HiddenChecks *domain_checks_hide(List *domains);
extern void domain_checks_show(HiddenChecks *hidden);

#endif							/* QUORUM_DOMAIN_CHECKS_H */
