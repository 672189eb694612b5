/*
 * link_problems.h
 *	  Reports links that could not be made again.
 */
#ifndef QUORUM_LINK_PROBLEMS_H
#define QUORUM_LINK_PROBLEMS_H

#include "postgres.h"

/* Call outside a transaction, every few seconds.  Does nothing unless a check is due. */
extern void link_problems_look(void);

/* Has the last trial login from or to this node failed?  Call outside a transaction. */
extern bool link_problems_login_fails(bool tries_now);

#endif							/* QUORUM_LINK_PROBLEMS_H */
