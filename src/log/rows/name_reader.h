/*
 * name_reader.h
 *	  Reads names of objects (object_names.h) that come from another node, also of those that this node does not have.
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
 * Where the server's input function of the type would refuse a name that is not known here, this one makes a number of it that means nothing, as is left of any object that was
 * dropped.  For other types nothing changes.  Within composite types and ranges a name has to be known.
 */
extern bool name_reader_knows(Oid type);
extern void name_reader_install(FmgrInfo *input, Oid type, MemoryContext context);

#endif							/* QUORUM_NAME_READER_H */
