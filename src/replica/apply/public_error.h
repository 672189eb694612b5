/*
 * public_error.h
 *	  What everybody may read, in quorum.status, of an error that the apply worker met: what is wrong and what helps, and no value of any row.
 */
#ifndef QUORUM_PUBLIC_ERROR_H
#define QUORUM_PUBLIC_ERROR_H

#include "postgres.h"

/* palloc'd.  Needs no transaction. */
extern char *public_error_text(const ErrorData *error);

/* Its two parts.  The remedy may be NULL. */
extern char *public_error_message(const ErrorData *error);
extern const char *public_error_remedy(const ErrorData *error);

/* All of the error that is being handled goes to the server log; but once only for what fails again and again at one index of the log.  0: at none. */
extern void public_error_log(const ErrorData *error, uint64 failed_index);

#endif							/* QUORUM_PUBLIC_ERROR_H */
