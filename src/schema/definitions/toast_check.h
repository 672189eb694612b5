/*
 * toast_check.h
 *	  Finds the tables that cannot store long values, because their TOAST table or its index is missing.
 *
 * No dump shows either, and healthy nodes may differ in which tables have one.  So each node is judged
 * by itself, with a query that a node of any release can answer.
 */
#ifndef QUORUM_TOAST_CHECK_H
#define QUORUM_TOAST_CHECK_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "transaction/remote/peer_query.h"

/* The OIDs of this node's such tables, except local ones.  An empty name: in all schemas. */
extern List *toast_check_damaged(const char *schema_name);

/* Raises an error if a replicated schema has one. */
extern void toast_check_copy(void);

/* A DefinitionDifference for each replicated table that is damaged here, on the peer, or on both. */
extern List *toast_check_compare(PeerConnection *peer);

#endif							/* QUORUM_TOAST_CHECK_H */
