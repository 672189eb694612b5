/*
 * script_versions.h
 *	  Adapts a pg_dump script (schema_dump.h) from another major version of PostgreSQL.
 */
#ifndef QUORUM_SCRIPT_VERSIONS_H
#define QUORUM_SCRIPT_VERSIONS_H

#include "postgres.h"

/*
 * Rewrites what the other version prints for ordinary objects, and this one would reject.  A
 * feature that this server lacks stays in the script, and fails there.
 */
extern char *script_for_this_version(char *script);

#endif							/* QUORUM_SCRIPT_VERSIONS_H */
