/*
 * publication_tables.h
 *	  Keeps the extension's own tables out of publications.
 */
#ifndef QUORUM_PUBLICATION_TABLES_H
#define QUORUM_PUBLICATION_TABLES_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* Is it the schema of the extension?  Works under a historic snapshot too. */
extern bool schema_is_never_published(Oid schema);

/* Before the query is planned. */
extern void publication_tables_note_planned(Query *query);

#endif							/* QUORUM_PUBLICATION_TABLES_H */
