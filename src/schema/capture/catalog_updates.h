/*
 * catalog_updates.h
 *	  An UPDATE of a system catalog may commit if the transaction has undone it by then.
 *
 * Process: client backend.
 */
#ifndef QUORUM_CATALOG_UPDATES_H
#define QUORUM_CATALOG_UPDATES_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/execnodes.h"

/* Remembers the rows of the catalog that a finished query has updated, and returns their number. */
extern int64 catalog_updates_note(Relation catalog, const EState *query);

/* Refuses the change, or warns of it where the database is replicated as in 1.1. */
extern void catalog_updates_report(Oid catalog, const char *detail);

/* Before COMMIT and PREPARE, reports what was not undone. */
extern void catalog_updates_xact(XactEvent event);

#endif							/* QUORUM_CATALOG_UPDATES_H */
