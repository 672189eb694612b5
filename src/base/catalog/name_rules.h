/*
 * name_rules.h
 *	  Access rules for the names of the coordination services: quorum.reserve_names().
 *
 * The longest reserved prefix of a name decides: only members of that prefix's roles may use the
 * name.  A name without a reserved prefix is open to every role that may call the functions.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_NAME_RULES_H
#define QUORUM_NAME_RULES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Returns the latest committed rules, in a palloc'd list. */
extern List *name_rules_read(void);

/* Does any rule cover the name? */
extern bool name_is_reserved(List *rules, const char *name);

extern bool name_may_be_used(List *rules, const char *name, Oid role);

#endif							/* QUORUM_NAME_RULES_H */
