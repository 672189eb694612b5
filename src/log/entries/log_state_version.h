/*
 * log_state_version.h
 *	  The versions of the log snapshot.
 *
 * Each adds to the body of the one before (consensus/log_state.c).  A snapshot has the lowest version
 * that can express it, so a member that understands the log's format can read it.
 */
#ifndef QUORUM_LOG_STATE_VERSION_H
#define QUORUM_LOG_STATE_VERSION_H

#define LOG_STATE_VERSION_RELEASED 1	/* in the log format of release 1.0 */
#define LOG_STATE_VERSION_CHUNKS 2		/* from log format 3 on */
#define LOG_STATE_VERSION_PREPARED 3	/* once a prepared transaction has taken effect, in log format 8 */
#define LOG_STATE_VERSION LOG_STATE_VERSION_PREPARED

#endif							/* QUORUM_LOG_STATE_VERSION_H */
