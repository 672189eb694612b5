/*
 * named_objects.h
 *	  Finds objects of all kinds by name, with or without the changes of the current transaction.
 *
 * Parts of a table, such as columns and triggers, are left out: its locks protect their names.  So are
 * databases (schema/databases/database_commands.c), and what each node has for itself.
 */
#ifndef QUORUM_NAMED_OBJECTS_H
#define QUORUM_NAMED_OBJECTS_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "nodes/pg_list.h"
#include "utils/snapshot.h"

typedef struct NamedObject
{
	ObjectAddress address;
	char	   *name;
	Oid			schema;			/* InvalidOid if its kind has none */
	TransactionId version;		/* the transaction that wrote its catalog row */
	bool		takes_user_type;	/* a function or operator, with an argument that is not built in */
} NamedObject;

/*
 * The objects (NamedObject *) that have one of the names (char *), and are in one of the schemas or
 * in none.  InvalidOid stands for all catalogs, and a NULL snapshot for the current rows.
 */
extern List *named_objects_find(Oid catalog, const List *names, const List *schemas, Snapshot snapshot);

#endif							/* QUORUM_NAMED_OBJECTS_H */
