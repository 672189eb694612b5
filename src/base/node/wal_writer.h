/*
 * wal_writer.h
 *	  Lets the server's WAL writer sleep through asynchronous commits that nobody waits for.
 *
 * It flushes them every wal_writer_delay by itself.  But until release 17 the server wakes it at nearly each of them, which helps nobody.  As in 17, it is woken here
 * only once it has wal_writer_flush_after to do, or has slept for wal_writer_delay.
 *
 * Process: any that commits, around its commit: let_sleep, the commit, commit_done.
 */
#ifndef QUORUM_WAL_WRITER_H
#define QUORUM_WAL_WRITER_H

extern void wal_writer_let_sleep(void);
extern void wal_writer_commit_done(void);

#endif							/* QUORUM_WAL_WRITER_H */
