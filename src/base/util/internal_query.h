/*
 * internal_query.h
 *	  Queries of the cluster functions on the own catalogs and tables.
 *
 * They run as the bootstrap superuser with a search path of pg_catalog alone, so that neither the caller's missing privileges nor
 * objects that the caller made change what they do.  Process: client backends, inside a transaction.
 */
#ifndef QUORUM_INTERNAL_QUERY_H
#define QUORUM_INTERNAL_QUERY_H

#include "postgres.h"

#include "catalog/pg_type.h"
#include "nodes/pg_list.h"
#include "utils/builtins.h"

#include "base/util/internal_identity.h"

/* The last three arguments of the next two functions, for a query with one parameter. */
#define TEXT_PARAMETER(text) 1, (Oid[]) {TEXTOID}, (Datum[]) {CStringGetTextDatum(text)}
#define OID_PARAMETER(oid) 1, (Oid[]) {OIDOID}, (Datum[]) {ObjectIdGetDatum(oid)}

/*
 * The first column of the first row as a text in the caller's memory context; NULL if there is no row or it is NULL.
 */
extern char *internal_query_value(const char *sql, int parameter_count, const Oid *types, const Datum *values);

/* All rows, column by column: palloc'd texts, and NULL.  Changes nothing. */
extern List *internal_query_texts(const char *sql, int parameter_count, const Oid *types, const Datum *values);

/* The first column of all rows, under the latest snapshot. */
extern List *internal_query_oids(const char *sql);

/* Runs a script of statements for its effects. */
extern void internal_query_run(const char *sql);

#endif							/* QUORUM_INTERNAL_QUERY_H */
