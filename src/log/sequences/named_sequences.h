/*
 * named_sequences.h
 *	  The write set operations that move a sequence by name, whether or not it feeds a column.
 *
 * Process: client backends write them and the apply worker applies them, inside a transaction.
 */
#ifndef QUORUM_NAMED_SEQUENCES_H
#define QUORUM_NAMED_SEQUENCES_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/entries/writeset.h"
#include "log/sequences/sequences.h"

/* Appends one operation.  Returns false, and appends nothing, if the sequence is gone. */
extern bool named_sequence_put_move(StringInfo buffer, Oid sequence, const SequenceMove *move);

/* The same for the current position of a sequence that the other nodes have just created. */
extern bool named_sequence_put(StringInfo buffer, Oid sequence);

/* Applies the body of such an operation, unless the sequence is missing or is another role's. */
extern void named_sequence_apply(WriteSetReader *reader, WriteSetOperation operation);

/* For a resync: the positions of all sequences, which extend to the end of the buffer. */
extern void named_sequences_put_all(StringInfo buffer, bool is_multi_primary);
extern void named_sequences_apply_all(WriteSetReader *reader, void (*after_each) (void));

/* Is this change of a streamed transaction an exact move?  Does not advance the reader. */
extern bool named_sequence_may_move_back(const WriteSetReader *change);

#endif							/* QUORUM_NAMED_SEQUENCES_H */
