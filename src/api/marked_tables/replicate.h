/*
 * replicate.h
 *	  The steps of marking and unmarking tables that suspend.c uses too.  Process: client backend.
 */
#ifndef QUORUM_REPLICATE_H
#define QUORUM_REPLICATE_H

#include "postgres.h"

#include "utils/array.h"

#include "log/entries/marking.h"

/* Raises 42501 unless the caller owns the table or is a member of quorum_admin. */
extern void check_caller_may_replicate(Oid relation_id);

/* The elements of a regclass[] without nulls, sorted and distinct. */
extern List *read_relation_ids(ArrayType *array);

/* Marks the tables, which are in OID order.  The caller sets the options of the marking. */
extern void replicate_together(const List *relation_ids, Marking *marking);

#endif							/* QUORUM_REPLICATE_H */
