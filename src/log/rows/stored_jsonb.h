/*
 * stored_jsonb.h
 *	  Validates a jsonb value in the form in which PostgreSQL stores it.
 *
 * pg_upgrade keeps stored values, so that form is the same in all major versions.  It depends on the
 * byte order, which the nodes of a cluster must share anyway.
 */
#ifndef QUORUM_STORED_JSONB_H
#define QUORUM_STORED_JSONB_H

#include "postgres.h"

/*
 * `value` is neither compressed nor short.  If it is valid, *text_length is an upper bound for the
 * length of its text.  A few rare values that the server accepts are refused, such as deeply nested
 * ones.
 */
extern bool stored_jsonb_is_valid(const struct varlena *value, uint64 *text_length);

#endif							/* QUORUM_STORED_JSONB_H */
