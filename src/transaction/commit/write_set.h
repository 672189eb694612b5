/*
 * write_set.h
 *	  Encodes the current transaction's write set, either as one log entry or as chunks and a final
 *	  entry.  Runs in client backends.
 */
#ifndef QUORUM_WRITE_SET_H
#define QUORUM_WRITE_SET_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/entries/writeset.h"

/* Must the write set be sent in chunks?  Never true before the log format supports them. */
extern bool write_set_needs_chunks(void);

/*
 * Read the stream that is sent in chunks (log/entries/chunk.h).  Each call returns up to `size`
 * bytes, and 0 at the end.
 *
 * With `continues`, the first changes have been read from change_store.h already.  The result is
 * true if the stream goes on after these, and false if it is read from its start.
 */
extern bool write_set_read_begin(bool continues);
extern Size write_set_read(char *buffer, Size size);

/*
 * Encodes the entry that is certified: the keys, and either all changes or, if `chunks` is not
 * NULL, references to their chunks.  The buffer is allocated in the current memory context.
 */
extern void write_set_encode(StringInfo payload, const WriteSetHeader *chunks, bool is_prepared);

/*
 * Lets certification ignore conflicts with other transactions of this node, since local locks keep
 * them apart.  That is not safe while an abandoned transaction, which has lost its locks, is
 * pending (ipc/proposals/abandoned_commits.h).  A transaction with a whole-table key would conflict
 * with any other local writer of that table, so it waits a while for the abandoned ones.
 */
extern void write_set_vouch_for_locks(char *payload);

#endif							/* QUORUM_WRITE_SET_H */
