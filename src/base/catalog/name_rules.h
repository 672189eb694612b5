/*
 * name_rules.h
 *	  Who may use which names of the coordination services: quorum.reserve_names().
 *
 * Of all prefixes with a rule that a name begins with, the longest decides: the name is for members of its roles.  Without a rule it is for everybody who may call the functions.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_NAME_RULES_H
#define QUORUM_NAME_RULES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* As they are committed now; palloc'd. */
extern List *name_rules_read(void);

/* Is there a rule for it? */
extern bool name_is_reserved(List *rules, const char *name);

extern bool name_may_be_used(List *rules, const char *name, Oid role);

#endif							/* QUORUM_NAME_RULES_H */
