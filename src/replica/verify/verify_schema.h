/*
 * verify_schema.h
 *	  Compares this node's definitions with those of the other nodes.
 *
 * Process: client backends, and the worker of schema_checker.h.
 */
#ifndef QUORUM_VERIFY_SCHEMA_H
#define QUORUM_VERIFY_SCHEMA_H

#include "postgres.h"

#include "base/node/shmem.h"
#include "schema/definitions/definition_compare.h"

/* Given all of both nodes' lines, returns each DefinitionDifference in the order of lines. */
extern List *verify_all_definitions(PeerConnection *peer, const NodeDefinitions *here,
									const NodeDefinitions *there);

/*
 * Adds the differences in the shared parts of marked tables to that list.  Returns false if the peer
 * runs a release older than 1.4, which cannot describe them.
 */
extern bool verify_marked_tables(PeerConnection *peer, List **differences);

/* For quorum.verify(): warns if the member defines a table of a replicated schema differently. */
extern void verify_table_definition(Oid relid, const MemberState *member);

#endif							/* QUORUM_VERIFY_SCHEMA_H */
