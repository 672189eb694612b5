/*
 * value_doubt.h
 *	  Values that a server has, and another one may refuse to read.
 *
 * The server looks at what it reads, not at what it computes.  So a text may be in the encoding of another database, from whose catalogs it comes; XML and JSON may have
 * more levels than can be read; the text of the least interval is out of range.  Such a value in the log would stop the other nodes.
 *
 * Process: client backends.
 */
#ifndef QUORUM_VALUE_DOUBT_H
#define QUORUM_VALUE_DOUBT_H

#include "postgres.h"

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
