/*
 * definition_compare.h
 *	  Fetches another node's definitions (definitions.h), and compares two nodes' definitions.
 */
#ifndef QUORUM_DEFINITION_COMPARE_H
#define QUORUM_DEFINITION_COMPARE_H

#include "postgres.h"

#include "schema/definitions/definitions.h"
#include "transaction/remote/peer_query.h"

typedef struct NodeDefinitions
{
	int			major_version;	/* of the node's PostgreSQL */
	List	   *lines;
} NodeDefinitions;

typedef struct DefinitionDifference
{
	DefinitionLine line;		/* with the value on the first node */
	char	   *other_value;
} DefinitionDifference;

/*
 * What `other` lacks or has differently of the objects that `one` describes, in the order of lines.
 * An object that only `other` has is no difference.
 */
extern List *definitions_compare(const NodeDefinitions *one, const NodeDefinitions *other);

/* The same, with the objects that only `other` has. */
extern List *definitions_compare_both_ways(const NodeDefinitions *one, const NodeDefinitions *other);

extern bool definitions_have_details(const NodeDefinitions *node);

/* For messages: a sentence that names the property and gives both values. */
extern char *definition_difference_text(const DefinitionDifference *difference, const char *where,
										const char *other_where);

/*
 * The peer's definitions of a relation, or of all that is replicated if the names are empty, once
 * it has applied the log up to the index.
 */
extern NodeDefinitions *definitions_ask(PeerConnection *peer, const char *schema_name,
										const char *relation_name, uint64 after_index);

/* Sends the query of definitions_ask(peer, "", "", 0). */
extern void definitions_ask_all_ahead(PeerConnection *peer);

#endif							/* QUORUM_DEFINITION_COMPARE_H */
