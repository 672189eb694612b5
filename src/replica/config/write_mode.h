/*
 * write_mode.h
 *	  Copies the cluster's write mode into the table quorum.write_mode.
 *
 * The mode is part of the cluster's configuration, which a backup leaves out with the journal.  The
 * table lets quorum.create_cluster_from_backup() restore it, and tells a node that cannot start
 * whether to look like a standby (transaction/sessions/report_standby.h).
 */
#ifndef QUORUM_WRITE_MODE_H
#define QUORUM_WRITE_MODE_H

/*
 * Check worker, outside a transaction.  Does nothing unless the mode or the membership has
 * changed.  Also removes the record of an earlier departure.
 */
extern void write_mode_record(void);

#endif							/* QUORUM_WRITE_MODE_H */
