/*
 * one_writer.h
 *	  The write mode of the cluster: single-primary or multi-primary.  Runs in client backends.
 */
#ifndef QUORUM_ONE_WRITER_H
#define QUORUM_ONE_WRITER_H

#include "postgres.h"

#include "base/node/member_config.h"

/* Raises SQLSTATE 22023 unless the text is "any" or "leader". */
extern WritesMode writes_mode_of(const char *text);
extern const char *writes_mode_name(WritesMode writes);

/* Sets the write mode, and returns once it is in effect on this node. */
extern void one_writer_set(WritesMode writes);

/* Raises an error if this node cannot be in that mode. */
extern void one_writer_check_mode(WritesMode writes);

#endif							/* QUORUM_ONE_WRITER_H */
