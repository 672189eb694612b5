/*
 * table_conform.h
 *	  Alters a table until it has another node's definition, so that its local objects stay with it.
 *
 * Process: workers that apply entries or copy tables, inside a transaction; a joining backend, as a trial.
 */
#ifndef QUORUM_TABLE_CONFORM_H
#define QUORUM_TABLE_CONFORM_H

#include "postgres.h"

/*
 * Empties the table, which must not be replicated at that moment, and gives it the columns, defaults,
 * sequences, constraints and unique indexes of the definition (quorum.table_definition).  It has no
 * foreign keys afterwards.  Raises the error of table_dependents_refuse() if a local object is in the way
 * or would be lost.
 */
extern void table_conform(Oid relid, const char *definition);

#endif							/* QUORUM_TABLE_CONFORM_H */
