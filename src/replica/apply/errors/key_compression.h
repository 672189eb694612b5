/*
 * key_compression.h
 *	  Handles long unique keys that fit in their index with only one compression method.  Runs in
 *	  the apply worker, after an error, outside any transaction.
 */
#ifndef QUORUM_KEY_COMPRESSION_H
#define QUORUM_KEY_COMPRESSION_H

#include "postgres.h"

/*
 * If the error is about a key that is too long, switches this process to the other compression
 * method and returns true; the caller then retries immediately.  Returns false if the entry at that
 * index has failed with both methods.  Pass 0 for a resync, which is always retried.
 */
extern bool key_compression_try_other(const ErrorData *error, uint64 log_index);

#endif							/* QUORUM_KEY_COMPRESSION_H */
