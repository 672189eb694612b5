/*
 * write_set.h
 *	  The write set of the current transaction as it leaves: in one entry of the log, or in pieces and a last entry.  Process: client backend.
 */
#ifndef QUORUM_WRITE_SET_H
#define QUORUM_WRITE_SET_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/entries/writeset.h"

/* Is it too much for one entry?  Not before the cluster's log knows pieces. */
extern bool write_set_needs_pieces(void);

/* The stream that travels in pieces (log/entries/piece.h): up to `size` bytes each time, 0 at its end. */
extern void write_set_read_begin(void);
extern Size write_set_read(char *buffer, Size size);

/* The entry that decides: keys, and all changes or (pieces not NULL) which pieces they are in.  The buffer lives in the current memory context. */
extern void write_set_encode(StringInfo payload, const WriteSetHeader *pieces);

/*
 * Lets certification spare the transaction others of this node, whose locks keep them apart, unless something was given up that has lost its locks
 * (ipc/given_up.h).  Who has a whole table among his keys depends on that if anybody else here has written the table, so he waits for a while.
 */
extern void write_set_vouch_for_locks(char *payload);

#endif							/* QUORUM_WRITE_SET_H */
