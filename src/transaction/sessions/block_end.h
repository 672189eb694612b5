/*
 * block_end.h
 *	  Determines from a statement's text whether it ends the transaction block, for use before
 *	  PostgreSQL has parsed it.  Does not depend on PostgreSQL, and runs in any process.
 */
#ifndef QUORUM_BLOCK_END_H
#define QUORUM_BLOCK_END_H

#include <stdbool.h>

extern bool ends_block(const char *sql);

#endif							/* QUORUM_BLOCK_END_H */
