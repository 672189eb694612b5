/*
 * lz4_block.c
 *	  See lz4_block.h.  The input is not trusted.  Process: any.  Locks: none.
 *
 * A block is a series of sequences.  Each has a token with two lengths of four bits, literal bytes,
 * and a 16-bit distance back to earlier output that is repeated.  The last one ends after its
 * literals.
 */
#include "postgres.h"

#include "log/rows/lz4_block.h"

#define LENGTH_CONTINUES 15
#define SHORTEST_MATCH 4

/* A length of 15 is followed by bytes to add to it, up to and including the first one below 255. */
static bool
read_length(const uint8 **in, const uint8 *end, uint64 *length)
{
	if (*length < LENGTH_CONTINUES)
		return true;
	while (*in < end)
	{
		uint8		more = *(*in)++;

		*length += more;
		if (more < UINT8_MAX)
			return true;
	}
	return false;
}

bool
lz4_block_decompress(const char *block, Size length, char *plain, Size plain_length)
{
	const uint8 *in = (const uint8 *) block;
	const uint8 *end = in + length;
	Size		done = 0;

	while (in < end)
	{
		uint64		literals = *in >> 4;
		uint64		match = *in & 0x0F;
		Size		distance;

		in++;
		if (!read_length(&in, end, &literals) || literals > (Size) (end - in) ||
			literals > plain_length - done)
			return false;
		memcpy(plain + done, in, literals);
		in += literals;
		done += literals;
		if (end - in < 2)
			return in == end && done == plain_length;
		distance = in[0] | (Size) in[1] << 8;
		in += 2;
		if (distance == 0 || distance > done || !read_length(&in, end, &match) ||
			match + SHORTEST_MATCH > plain_length - done)
			return false;

		/* Byte by byte, because a match may overlap the output that it produces. */
		for (match += SHORTEST_MATCH; match > 0; match--, done++)
			plain[done] = plain[done - distance];
	}
	return false;
}
