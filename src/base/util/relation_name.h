/*
 * relation_name.h
 *	  A relation's name, for statements and messages.
 */
#ifndef QUORUM_RELATION_NAME_H
#define QUORUM_RELATION_NAME_H

#include "postgres.h"

#include "utils/builtins.h"
#include "utils/lsyscache.h"

/* With its schema, and quoted.  The relation must exist. */
static inline char *
qualified_name_of(Oid relid)
{
	return quote_qualified_identifier(get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid));
}

#endif							/* QUORUM_RELATION_NAME_H */
