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
	DOUBT_ENCODING,				/* contains text, which may be invalid in the encoding */
	DOUBT_LEVELS,				/* JSON, which may also be nested too deeply */
	DOUBT_ALL
} ValueDoubt;

/* Classifies a type, with any domains already resolved, in the form in which it is sent. */
extern ValueDoubt value_doubt(Oid type, bool as_text);

/* Returns false only if every node can read the value.  A result of true may be a false alarm. */
extern bool value_may_be_refused(ValueDoubt doubt, const char *bytes, uint32 length);

#endif							/* QUORUM_VALUE_DOUBT_H */
