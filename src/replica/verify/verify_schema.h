/*
 * verify_schema.h
 *	  Compares this node's definitions with those of the other nodes.  Process: client backends.
 */
#ifndef QUORUM_VERIFY_SCHEMA_H
#define QUORUM_VERIFY_SCHEMA_H

#include "postgres.h"

#include "base/node/shmem.h"

/* For quorum.verify(): warns if the member defines a table of a replicated schema differently. */
extern void verify_table_definition(Oid relid, const MemberState *member);

#endif							/* QUORUM_VERIFY_SCHEMA_H */
