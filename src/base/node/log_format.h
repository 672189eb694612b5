/*
 * log_format.h
 *	  The format of the cluster's log: what may stand in it, and by which rules an entry is judged.
 *
 * Whoever wants to put something into the log that the release before does not know asks log_format_in_force() first.  The verdict on an entry goes by
 * the format that is in force at the entry's own index, which consensus/verdict.c is given.  A log begins in LOG_FORMAT_RELEASED; a configuration entry
 * raises the format from the next index on, once all members understand the newer one (consensus/members.c).  It never goes back.
 *
 *	 2	what extension 1.0 was released with
 *	 3	extension 1.1
 *	 4	extension 1.2
 *	 5	extension 1.3
 *
 * docs/internals/PROTOCOL.md lists what needs each format.
 */
#ifndef QUORUM_LOG_FORMAT_H
#define QUORUM_LOG_FORMAT_H

#define LOG_FORMAT_RELEASED 2
#define LOG_FORMAT_ONE_WRITER 3	/* openings of an office (ipc/office.h), and who takes writes in the configuration */
#define LOG_FORMAT_NUMBER_SHARES 3	/* a place for each member in the configuration */
#define LOG_FORMAT_NOTIFICATIONS 3
#define LOG_FORMAT_CHECK_BUT_NAMES 3
#define LOG_FORMAT_WITNESS 3	/* members that vote and hold no tables */
#define LOG_FORMAT_SSI 4		/* serializable transactions that list no reads (transaction/capture/serializable.c) */
#define LOG_FORMAT_CONFIRMATION 4	/* replicas confirm DDL before it commits (log/entries/confirmation.h) */
#define LOG_FORMAT_VOTERS 4		/* a sole voter gains two at once; a voter becomes a learner */
#define LOG_FORMAT_DDL_STEPS 4
#ifndef LOG_FORMAT_NEWEST			/* a test builds one that knows more */
#define LOG_FORMAT_NEWEST 5
#endif

/*
 * As this node has heard: what is proposed here from now on stands behind the entry that raised the format to that.  0: this node is in no cluster, or
 * its consensus worker has not looked yet.  Any process with access to shared memory; takes no lock.
 */
extern int	log_format_in_force(void);

#endif							/* QUORUM_LOG_FORMAT_H */
