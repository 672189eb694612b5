/*
 * link_expiry.h
 *	  Reports a password or certificate of the links that expires soon, or has expired.
 */
#ifndef QUORUM_LINK_EXPIRY_H
#define QUORUM_LINK_EXPIRY_H

#include "postgres.h"

#define LINK_EXPIRY_INTERVAL_MS 5000

/* Call outside a transaction, at least that often. */
extern void link_expiry_look(void);

#endif							/* QUORUM_LINK_EXPIRY_H */
