/*
 * voters.h
 *	  Promotion and demotion.  Process: client backends.
 */
#ifndef QUORUM_VOTERS_H
#define QUORUM_VOTERS_H

#include "postgres.h"

/* quorum.promote_nodes() or quorum.demote_node().  The names are text values. */
extern void set_voters(const Datum *names, int count, bool as_voter);

#endif							/* QUORUM_VOTERS_H */
