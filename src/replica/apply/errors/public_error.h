/*
 * public_error.h
 *	  The text of an apply error that all users may read in quorum.status: the problem and its
 *	  remedy, without any row values.
 */
#ifndef QUORUM_PUBLIC_ERROR_H
#define QUORUM_PUBLIC_ERROR_H

#include "postgres.h"

/* palloc'd.  Needs no transaction. */
extern char *public_error_text(const ErrorData *error);

/* The two parts of that text.  The remedy may be NULL. */
extern char *public_error_message(const ErrorData *error);
extern const char *public_error_remedy(const ErrorData *error);

/*
 * Writes the current error in full to the server log, but only once if it repeats at the same log
 * index.  Pass 0 if the error belongs to no entry.
 */
extern void public_error_log(const ErrorData *error, uint64 failed_index);

/* The part of the error that names a local object that blocks apply; NULL for other errors. */
extern const char *public_error_blocker(const ErrorData *error);

#endif							/* QUORUM_PUBLIC_ERROR_H */
