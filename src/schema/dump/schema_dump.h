/*
 * schema_dump.h
 *	  What a schema or the database holds, as a script of pg_dump.  Process: client backend, apply worker.
 */
#ifndef QUORUM_SCHEMA_DUMP_H
#define QUORUM_SCHEMA_DUMP_H

#include "postgres.h"

/*
 * palloc'd.  pg_dump sees what is committed, so the caller has changed nothing in this transaction, and keeps everybody else from changing the schema.  ERROR with what to
 * do if it does not run.  with_details: see script_details.h.
 */
extern char *schema_dump(const char *schema_name, bool with_details);	/* an empty name: the database, with roles, extensions and settings */

/* What in that script makes the schemas.  What is before it can be run again where that is all there. */
extern const char *schema_dump_definitions(const char *script);

/* The definitions alone, with each object's OID in the comment above it.  Call schema_dump() first. */
extern char *schema_dump_with_oids(const char *schema_name, bool with_details);

/* The part with the roles alone. */
extern char *schema_dump_roles(void);

#endif							/* QUORUM_SCHEMA_DUMP_H */
