/*
 * wal_flush.h
 *	  Flushes all WAL, including that of asynchronous commits and of other processes.
 */
#ifndef QUORUM_WAL_FLUSH_H
#define QUORUM_WAL_FLUSH_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* Flushes all WAL inserted before the call, and returns its end. */
extern XLogRecPtr wal_flush_all(void);

#endif							/* QUORUM_WAL_FLUSH_H */
