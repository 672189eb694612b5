/*
 * named_sequences.h
 *	  Where the cluster has one writer: the numbers of all its sequences, by name, so that the next writer hands out none of them again.
 *
 * Process: client backends of the writer, and the apply worker; inside a transaction.
 */
#ifndef QUORUM_NAMED_SEQUENCES_H
#define QUORUM_NAMED_SEQUENCES_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/writeset.h"

extern Size named_sequences_shmem_size(void);
extern void named_sequences_shmem_startup(void);

/* Appends an operation WRITESET_NAMED_SEQUENCE for each sequence that the log is to know of; returns how many.  committing: other transactions of this node. */
extern uint32 named_sequences_put(StringInfo buffer, int committing);

/* The same for one sequence, drawn from or not; false: it was never used. */
extern bool named_sequence_put(StringInfo buffer, Oid relid);

/* The transaction with what was put last took effect. */
extern void named_sequences_committed(void);

/* At the end of a transaction that proposes nothing: the next one that does takes along what this one has drawn.  One that is aborted may look nothing up. */
extern void named_sequences_note_drawn(bool may_look_up);

/* The body of such an operation: moves that sequence forward, if this node has it. */
extern void named_sequence_apply(WriteSetReader *reader);

#endif							/* QUORUM_NAMED_SEQUENCES_H */
