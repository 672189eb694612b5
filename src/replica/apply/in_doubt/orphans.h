/*
 * orphans.h
 *	  Ends the prepared transactions that have lost their backends, by the log's verdict.  See the README.
 *
 * Process: the apply worker, outside any transaction unless a function says otherwise.
 */
#ifndef QUORUM_ORPHANS_H
#define QUORUM_ORPHANS_H

#include "postgres.h"

#include "log/entries/chosen_log.h"

/* While there are orphans, call orphans_settle() at least this often. */
#define ORPHANS_POLL_MS 50

/* At the worker's start, before the position is read: lists those that the server has recovered. */
extern void orphans_recover(void);

/* Once the server is a member, before the position is published: how far are the tables ahead of it? */
extern void orphans_publish_early_commits(void);

/* What the worker can do for an orphan just now. */
typedef enum LogAccess
{
	LOG_ACCESS_NONE,			/* the server is no running member; others must supply the verdicts */
	LOG_ACCESS_READS,			/* the log can be read, but apply does not advance */
	LOG_ACCESS_APPLIES			/* an accepted orphan can wait for its turn */
} LogAccess;

/* Looks for verdicts, and ends the orphans that are due.  Never waits for a quorum. */
extern void orphans_settle(LogAccess access);

/* Counts the orphans that this process has ended.  Each may have changed the catalogs. */
extern uint64 orphans_ended_count(void);

/* Did the lock watcher raise this error, because an orphan has blocked the worker? */
extern bool orphans_have_interrupted(const ErrorData *error);

/* ---- an accepted entry that no backend commits ---- */

/* Might its changes come, or have come, from a prepared transaction?  Such an entry joins no batch. */
extern bool orphans_may_own_entry(const LogItem *item);

/*
 * In a transaction of its own, at the entry's turn.  Returns false if the entry must be applied as usual.
 * Otherwise its orphan has been committed, and this has done what the backend would have done then.
 */
extern bool orphans_complete_entry(const LogItem *item);

#endif							/* QUORUM_ORPHANS_H */
