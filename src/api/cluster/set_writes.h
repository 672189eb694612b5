/*
 * set_writes.h
 *	  The write mode of the cluster: single-primary or multi-primary.  Runs in client backends.
 */
#ifndef QUORUM_SET_WRITES_H
#define QUORUM_SET_WRITES_H

#include "postgres.h"

#include "base/node/member_config.h"

/* Raises SQLSTATE 22023 unless the text is "any" or "leader". */
extern WritesMode writes_mode_of(const char *text);
extern const char *writes_mode_name(WritesMode writes);

/* Sets the write mode, and returns once it is in effect on this node. */
extern void set_writes(WritesMode writes);

/* Raises an error if this node cannot be in that mode. */
extern void set_writes_check_mode(WritesMode writes);

#endif							/* QUORUM_SET_WRITES_H */
