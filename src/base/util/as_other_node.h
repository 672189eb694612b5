/*
 * as_other_node.h
 *	  Temporarily evaluates an index as the other nodes do when they apply a row: as the table's
 *	  owner, with fixed settings.
 *
 * An error there would stop their apply, so it is raised here, before anything is proposed.
 *
 * Process: client backend.
 */
#ifndef QUORUM_AS_OTHER_NODE_H
#define QUORUM_AS_OTHER_NODE_H

#include "postgres.h"

#include "base/util/owner_privileges.h"

typedef struct AsOtherNode
{
	const char *index_name;
	OwnerPrivileges privileges;
	ErrorContextCallback on_error;
} AsOtherNode;

/* An error between these calls gets the index's name as context, and a hint. */
extern void as_other_node_begin(AsOtherNode *saved, Oid table_owner, const char *index_name);
extern void as_other_node_end(AsOtherNode *saved);

#endif							/* QUORUM_AS_OTHER_NODE_H */
