/*
 * own_data.h
 *	  Sets aside what even an "empty" database can hold, before the cluster's data replaces it: large objects
 *	  and the rows of extensions' tables.  The copies are in local schemas (tables/definitions/name_conflicts.h).
 *
 * Process: workers that apply entries or copy tables, inside a transaction.
 */
#ifndef QUORUM_OWN_DATA_H
#define QUORUM_OWN_DATA_H

#include "postgres.h"

extern void own_data_save_large_objects(void);

/* Does nothing unless this node has such a table, which belongs to an extension and is not replicated yet. */
extern void own_data_save_rows(const char *schema_name, const char *table_name);

#endif							/* QUORUM_OWN_DATA_H */
