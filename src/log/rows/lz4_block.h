/*
 * lz4_block.h
 *	  Decompresses the LZ4 block format, for a server that was built without the library.
 */
#ifndef QUORUM_LZ4_BLOCK_H
#define QUORUM_LZ4_BLOCK_H

#include "postgres.h"

/* Returns false unless the block is well formed and gives exactly plain_length bytes. */
extern bool lz4_block_decompress(const char *block, Size length, char *plain, Size plain_length);

#endif							/* QUORUM_LZ4_BLOCK_H */
