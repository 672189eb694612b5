/*
 * relation_name.h
 *	  A relation's name, for statements and messages, and the relation that has a name.
 */
#ifndef QUORUM_RELATION_NAME_H
#define QUORUM_RELATION_NAME_H

#include "postgres.h"

#include "catalog/namespace.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

/* With its schema, and quoted.  The relation must exist. */
static inline char *
qualified_name_of(Oid relid)
{
	return quote_qualified_identifier(get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid));
}

/* InvalidOid if there is no such relation or schema.  Takes no lock, and checks no privilege. */
static inline Oid
relation_in_schema(const char *schema_name, const char *name)
{
	return get_relname_relid(name, get_namespace_oid(schema_name, true));
}

#endif							/* QUORUM_RELATION_NAME_H */
