/*
 * name_reader.h
 *	  Reads object names (object_names.h) from another node, even of objects that this node lacks.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_NAME_READER_H
#define QUORUM_NAME_READER_H

#include "postgres.h"

#include "fmgr.h"

/* A type whose values name objects: regclass and its relatives, and aclitem. */
extern bool name_reader_is_name(Oid type);

/*
 * name_reader_install() changes an input function so that an unknown name yields a meaningless OID,
 * like that of a dropped object, instead of an error.  It handles the name types and their arrays,
 * which name_reader_knows() recognizes, and leaves other types alone.  Within composite types and
 * ranges, a name must exist.
 */
extern bool name_reader_knows(Oid type);
extern void name_reader_install(FmgrInfo *input, Oid type, MemoryContext context);

#endif							/* QUORUM_NAME_READER_H */
