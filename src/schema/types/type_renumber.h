/*
 * type_renumber.h
 *	  Changes the OID of a type or an enum label that the current statement has just created.
 */
#ifndef QUORUM_TYPE_RENUMBER_H
#define QUORUM_TYPE_RENUMBER_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Gives each type in `from` the OID at the same position of `to`.  They are among `created`, its array
 * and its multirange types.  The caller guarantees that they are new and that no other statement has
 * run since.  Returns false, with nothing changed, if an OID is not free or something unexpected refers
 * to a type.
 */
extern bool type_renumber(Oid created, const List *from, const List *to);

/* The same for labels of one enum.  Also returns false if the OIDs would break the labels' order. */
extern bool type_renumber_labels(Oid type, const List *from, const List *to);

/* The OID of a dropped range type can come back.  Call these in _PG_init, and before each statement. */
extern void type_renumber_init(void);
extern void type_renumber_refresh_cache(void);

#endif							/* QUORUM_TYPE_RENUMBER_H */
