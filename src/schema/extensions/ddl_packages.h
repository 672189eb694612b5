/*
 * ddl_packages.h
 *	  Extensions need their packages on each node.  Process: client backend.
 */
#ifndef QUORUM_DDL_PACKAGES_H
#define QUORUM_DDL_PACKAGES_H

#include "postgres.h"

/*
 * After CREATE or ALTER EXTENSION, before its transaction commits: an error if a node that can be reached does not have the package.  One that can't be reached, or
 * loses it later, stops at the entry, says so in last_error, and goes on when the package is there.
 */
extern void ddl_check_packages(const char *extension);

#endif							/* QUORUM_DDL_PACKAGES_H */
