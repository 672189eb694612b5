/*
 * block_end.h
 *	  Is a statement to end its transaction block?  Told by its text, for the moment in which the server has not parsed it yet.  Pure: needs nothing of PostgreSQL.  Process: any.
 */
#ifndef QUORUM_BLOCK_END_H
#define QUORUM_BLOCK_END_H

#include <stdbool.h>

extern bool ends_block(const char *sql);

#endif							/* QUORUM_BLOCK_END_H */
