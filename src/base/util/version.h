/*
 * version.h
 *	  The version that this build reports to other nodes.  A test checks that it matches
 *	  pg_quorum.control.
 */
#ifndef QUORUM_VERSION_H
#define QUORUM_VERSION_H

#define QUORUM_VERSION "1.6"

#endif							/* QUORUM_VERSION_H */
