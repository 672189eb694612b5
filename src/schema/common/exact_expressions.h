/*
 * exact_expressions.h
 *	  Makes deparsed SQL parse into the expression trees that it was printed from.
 *
 * PostgreSQL compares constraints and indexes by their trees, in ATTACH PARTITION for example.  A node
 * whose trees came from a script must therefore have the very trees of the node that printed it.
 */
#ifndef QUORUM_EXACT_EXPRESSIONS_H
#define QUORUM_EXACT_EXPRESSIONS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Like pg_parse_query(), and sets *deparsed to the text that the statements' locations refer to.  Not
 * for what a user has written, whose trees it would change.
 */
extern List *parse_with_exact_expressions(const char **deparsed);

#endif							/* QUORUM_EXACT_EXPRESSIONS_H */
