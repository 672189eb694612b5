/*
 * version.h
 *	  The version of this build, as it tells other nodes.  That of pg_quorum.control, which a test compares.
 */
#ifndef QUORUM_VERSION_H
#define QUORUM_VERSION_H

#define QUORUM_VERSION "1.3"

#endif							/* QUORUM_VERSION_H */
