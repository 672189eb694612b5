/*
 * extension_limits.h
 *	  Extensions that cannot work in a replicated database are refused before they hold any data.
 *
 * Process: client backend.  The step for CREATE EXTENSION is declared in base/util/hook_call.h.
 */
#ifndef QUORUM_EXTENSION_LIMITS_H
#define QUORUM_EXTENSION_LIMITS_H

#include "postgres.h"

/* Raises 0A000 if the database has such an extension. */
extern void extensions_check_supported(void);

#endif							/* QUORUM_EXTENSION_LIMITS_H */
