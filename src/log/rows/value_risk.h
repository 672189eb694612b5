/*
 * value_risk.h
 *	  Values that a server has, and another one may refuse to read.
 *
 * PostgreSQL validates the values that it reads, but not all that it computes: rounding can take a
 * timestamp out of range, a text can come from the catalogs of a database with another encoding, and
 * JSON can be nested too deeply to be parsed.  Such a value in the log would stop the other nodes.  So
 * the writer reads each value back, unless its type is known to be safe.
 *
 * Process: client backends.
 */
#ifndef QUORUM_VALUE_RISK_H
#define QUORUM_VALUE_RISK_H

#include "postgres.h"

/* In ascending order. */
typedef enum ValueRisk
{
	RISK_NONE,
	RISK_ENCODING,				/* contains text, which may be invalid in the encoding */
	RISK_NESTING,				/* JSON, which may also be nested too deeply */
	RISK_ANY
} ValueRisk;

/* Classifies a type, with any domains already resolved, in the form in which it is sent. */
extern ValueRisk value_risk(Oid type, bool as_text);

/* Returns false only if every node can read the value.  A result of true may be a false alarm. */
extern bool value_may_be_refused(ValueRisk risk, const char *bytes, uint32 length);

#endif							/* QUORUM_VALUE_RISK_H */
