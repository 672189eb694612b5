/*
 * table_definition.h
 *	  A table's definition from another node (quorum.table_definition): statements that make it here.
 *
 * Process: apply worker, client backends; inside a transaction, as a superuser.
 */
#ifndef QUORUM_TABLE_DEFINITION_H
#define QUORUM_TABLE_DEFINITION_H

#include "postgres.h"

/*
 * Makes the table.  Its owner and those who have privileges are the origin's, as far as these roles exist here; a table whose owner does not belongs to
 * quorum_nobody, who has no rights.  No code in the definition is run with more rights than the owner has (owner_rights.h).  ERROR if it says anything else than how
 * to make that table.
 */
extern void table_definition_run(const char *definition, const char *schema_name, const char *table_name);

/* Who the table would belong to here; palloc'd. */
extern char *table_definition_owner(const char *definition);

/* Whose is what belongs to a role that is not here.  Made when it is needed first. */
#define NOBODY_ROLE "quorum_nobody"
extern Oid	role_of_nobody(void);

extern Oid	owner_of_relation(Oid relid);

/* An existing table, which the caller has locked, goes to the owner that the definition says, with the privileges there; nothing happens if it is his. */
extern void table_definition_hand_over(Oid relid, const char *definition);

#endif							/* QUORUM_TABLE_DEFINITION_H */
