/*
 * schema_dump.h
 *	  Dumps the definitions of a schema or the database with pg_dump.
 *
 * Process: client backend, apply worker.
 */
#ifndef QUORUM_SCHEMA_DUMP_H
#define QUORUM_SCHEMA_DUMP_H

#include "postgres.h"

/*
 * Returns a palloc'd script. An empty name stands for the database, with its roles, extensions and
 * settings. It has the details of script_details.h. Raises an error if pg_dump fails.
 *
 * pg_dump sees only committed changes, so the caller's transaction must have made none. The caller
 * must also block DDL, or have pinned the catalogs.
 */
extern char *schema_dump(const char *schema_name);

/* The part of that script that creates the schemas. The part before it is safe to run again. */
extern const char *schema_dump_definitions(const char *script);

/* The definitions alone, with each object's OID in the comment above it.  Call schema_dump() first. */
extern char *schema_dump_with_oids(const char *schema_name);

/* Dumps only the roles. */
extern char *schema_dump_roles(void);

#endif							/* QUORUM_SCHEMA_DUMP_H */
