/*
 * definition_text.h
 *	  Makes what the server prints about a definition comparable between nodes.
 */
#ifndef QUORUM_DEFINITION_TEXT_H
#define QUORUM_DEFINITION_TEXT_H

#include "postgres.h"

/*
 * Removes "pg_catalog." and the quotes around lower-case names.  Both depend on the keywords of
 * the server's major version.
 */
extern char *definition_plain_names(const char *text);

/*
 * The same, and removes casts, column aliases and parentheses from deparsed SQL.  They change when
 * a dump is restored: "v IN ('a', 'b')" on a varchar column, for example, has its cast outside of
 * the array at first, and on each element afterwards.
 */
extern char *definition_plain_sql(const char *sql);

/* Replaces the end of a long text with its hash. */
extern char *definition_shorten(const char *text);

#endif							/* QUORUM_DEFINITION_TEXT_H */
