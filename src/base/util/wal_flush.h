/*
 * wal_flush.h
 *	  Makes the server's WAL durable, with the records of asynchronous commits and of other processes.
 */
#ifndef QUORUM_WAL_FLUSH_H
#define QUORUM_WAL_FLUSH_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* All that was inserted before the call.  Returns where that ends. */
extern XLogRecPtr wal_flush_all(void);

#endif							/* QUORUM_WAL_FLUSH_H */
