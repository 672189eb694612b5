/*
 * catalog_rows.h
 *	  Which of the catalog rows that this transaction wrote are explained.
 *
 * A row is explained if the code that saw it written knows its fate: the other nodes get the same
 * change, or it is meant for this node alone.  complete.c refuses to commit any other row.  Rolling
 * back a savepoint takes back its explanations together with its rows.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_CATALOG_ROWS_H
#define QUORUM_CATALOG_ROWS_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/pg_list.h"

/* PostgreSQL 18 has 64 catalogs, and 35 TOAST tables for them. */
#define MAX_CATALOGS 128

/* Rows inserted, updated or deleted.  Each process numbers the catalogs as it meets them. */
typedef struct CatalogRows
{
	int64		rows[MAX_CATALOGS];
} CatalogRows;

/*
 * Explains all catalog rows that are written between open and close, except the pages of large
 * objects.  Brackets may nest, and may span commits.  An error needs no cleanup.
 */
typedef struct CatalogBracket
{
	CatalogRows unexplained;	/* when it was opened */
	uint64		transaction;
	int			depth;
} CatalogBracket;

extern void catalog_bracket_open(CatalogBracket *bracket);
extern void catalog_bracket_close(const CatalogBracket *bracket);
extern bool catalog_bracket_is_open(void);

/* Has the open bracket any rows that nothing else has explained? */
extern bool catalog_bracket_has_rows(const CatalogBracket *bracket);

/* Explains that many rows, just before or after they are written. */
extern void catalog_rows_explain(Oid catalog, int64 rows);

/* Explains all rows of the catalog that the transaction has written so far. */
extern void catalog_rows_explain_all(Oid catalog);

/* Lets the whole transaction write the catalog, whatever becomes of savepoints; InvalidOid: any. */
extern void catalog_rows_permit(Oid catalog);

/* The OIDs of the catalogs with unexplained rows, outside of the brackets that are still open. */
extern List *catalogs_unexplained(void);

/* Called by hooks.c at the events of each transaction. */
extern void catalog_rows_xact(XactEvent event);
extern void catalog_rows_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_CATALOG_ROWS_H */
