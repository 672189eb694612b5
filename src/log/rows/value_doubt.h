/*
 * value_doubt.h
 *	  Values that a server has, and another one may refuse to read.
 *
 * PostgreSQL validates the values that it reads, but not all that it computes: rounding can take a
 * timestamp out of range, a text can come from the catalogs of a database with another encoding, and
 * JSON can be nested too deeply to be parsed.  Such a value in the log would stop the other nodes.  So
 * the writer reads each value back, unless its type is known to be safe.
 *
 * Process: client backends.
 */
#ifndef QUORUM_VALUE_DOUBT_H
#define QUORUM_VALUE_DOUBT_H

#include "postgres.h"

/* In ascending order. */
typedef enum ValueDoubt
{
	DOUBT_NONE,
	DOUBT_ENCODING,				/* it holds texts */
	DOUBT_LEVELS,				/* and nests them */
	DOUBT_ALL
} ValueDoubt;

/* Of a type below any domains, as it travels. */
extern ValueDoubt value_doubt(Oid type, bool as_text);

/* False: any node reads it.  True is said of many that all of them read, too. */
extern bool value_may_be_refused(ValueDoubt doubt, const char *bytes, uint32 length);

#endif							/* QUORUM_VALUE_DOUBT_H */
