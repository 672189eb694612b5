/*
 * archive_check.h
 *	  Reports a node that should archive its WAL and does not (the problem "not_archiving").
 *
 * A rebuilt or restored node writes other WAL than its predecessor, so its old archive cannot go on.
 * Either quorumctl has turned archive_mode off, and has noted the node's name in a setting, or the
 * archive refuses the files.  Both would otherwise be noticed only when a backup is needed.
 *
 * Process: the check worker, in a transaction.  Locks: ACCESS SHARE on system catalogs.
 */
#ifndef QUORUM_ARCHIVE_CHECK_H
#define QUORUM_ARCHIVE_CHECK_H

extern void archive_check_run(void);

#endif							/* QUORUM_ARCHIVE_CHECK_H */
