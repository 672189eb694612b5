/*
 * local_extensions.h
 *	  An extension in a local schema is local too, and is neither copied nor compared.
 *
 * So are its members, also those without a schema such as casts, and the servers of its foreign-data
 * wrappers.  None of these has a label of its own.
 */
#ifndef QUORUM_LOCAL_EXTENSIONS_H
#define QUORUM_LOCAL_EXTENSIONS_H

#include "postgres.h"

/* Is the object such an extension, member or server? */
extern bool object_is_of_local_extension(Oid class_id, Oid object_id);

/* Removes their statements from this node's dump.  pg_dump prints some even for an excluded schema. */
extern char *local_extensions_leave_out(char *script);

#endif							/* QUORUM_LOCAL_EXTENSIONS_H */
