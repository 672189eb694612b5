/*
 * ddl_packages.h
 *	  Checks that an extension's package is installed on every node.
 *
 * Process: client backend.
 */
#ifndef QUORUM_DDL_PACKAGES_H
#define QUORUM_DDL_PACKAGES_H

#include "postgres.h"

/*
 * Call this after CREATE or ALTER EXTENSION, before the commit. Raises an error if a reachable node
 * lacks the package. On a node that is unreachable, or loses the package later, apply stops at the
 * entry, reports the reason in last_error, and resumes once the package is installed.
 */
extern void ddl_check_packages(const char *extension);

#endif							/* QUORUM_DDL_PACKAGES_H */
