/*
 * one_writer.h
 *	  Which nodes of the cluster take writes: one, or any.  Process: client backends.
 */
#ifndef QUORUM_ONE_WRITER_H
#define QUORUM_ONE_WRITER_H

#include "postgres.h"

#include "base/node/member_config.h"

/* 22023 unless it is "any" or "leader". */
extern WritesMode writes_mode_of(const char *text);
extern const char *writes_mode_name(WritesMode writes);

/* Returns once that is in force on this node. */
extern void one_writer_set(WritesMode writes);

#endif							/* QUORUM_ONE_WRITER_H */
