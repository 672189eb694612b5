/*
 * journal_writer.h
 *	  A thread of the consensus worker that makes the journal durable, so that the worker can keep
 *	  exchanging messages however slow the disk is.  Private to this directory.
 *
 * The writer takes one batch at a time.  When the batch is durable, a descriptor becomes readable
 * and the worker takes the batch back.  The writer maintains the segments between batches, and the
 * next batch waits for that.
 */
#ifndef QUORUM_JOURNAL_WRITER_H
#define QUORUM_JOURNAL_WRITER_H

#include "postgres.h"

#include "consensus/journal/journal_disk.h"

typedef struct JournalWriter JournalWriter;

/* Starts the thread, which owns the JournalDisk from then on. */
extern JournalWriter *journal_writer_start(JournalDisk *disk);

/* Becomes readable when the writer has a result or a failure to report. */
extern pgsocket journal_writer_socket(const JournalWriter *writer);

/* Submits a batch.  Until it is taken back, it must not change and no other may be submitted. */
extern void journal_writer_give(JournalWriter *writer, const JournalBatch *batch);

/*
 * Returns true if the batch is durable and the caller owns it again.  Raises the writer's errors.
 */
extern bool journal_writer_take_back(JournalWriter *writer);

/*
 * Are all batches and their chores done?  If so, the caller may use the JournalDisk itself until it
 * submits the next batch.
 */
extern bool journal_writer_is_idle(JournalWriter *writer);

/* The recent size of all segment files, and the number of batches finished with their chores. */
extern uint64 journal_writer_total_bytes(JournalWriter *writer);
extern uint64 journal_writer_finished_batches(JournalWriter *writer);

#endif							/* QUORUM_JOURNAL_WRITER_H */
