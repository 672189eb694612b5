/*
 * key_compression.h
 *	  Long keys of unique indexes, which fit in compressed in one way only.  Process: apply worker, after an error, outside of any transaction.
 */
#ifndef QUORUM_KEY_COMPRESSION_H
#define QUORUM_KEY_COMPRESSION_H

#include "postgres.h"

/*
 * Was it a key that is too long?  Then this process compresses in the other way from now on, and the caller tries again at once.  False also if the entry at that index
 * failed with both; 0: of a copy of tables, which is tried again in any case.
 */
extern bool key_compression_try_other(const ErrorData *error, uint64 log_index);

#endif							/* QUORUM_KEY_COMPRESSION_H */
