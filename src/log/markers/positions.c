/*
 * positions.c
 *	  Converts between log indexes and the positions of cluster slots; see positions.h.
 *
 * Process: any with access to shared memory.  Takes no lock.
 */
#include "postgres.h"

#include "base/node/shmem.h"
#include "log/markers/positions.h"

#define PGOUTPUT_BEGIN_BYTES 21
#define PGOUTPUT_COMMIT_BYTES 26

XLogRecPtr
position_of_index(uint64 index)
{
	uint64		last_narrow_index = pg_atomic_read_u64(&QuorumShmem->last_narrow_index);

	if (last_narrow_index == 0 || index <= last_narrow_index)
		return FIRST_POSITION + index * NARROW_STEP;
	return FIRST_WIDE_POSITION + index * WIDE_STEP;
}

uint64
index_confirmed_by(XLogRecPtr position, const char *plugin)
{
	uint32		offset = position_offset(position);

	/*
	 * Many consumers confirm the start of a message plus its length.  On the narrow scale that reaches
	 * into the next index.  The two messages that pgoutput sends there have fixed lengths, which
	 * lead to offsets that nothing else has.
	 */
	if (!position_is_wide(position) && strcmp(plugin, "pgoutput") == 0 &&
		(offset == PGOUTPUT_COMMIT_BYTES - NARROW_STEP ||
		 offset == NARROW_BEGIN_OFFSET + PGOUTPUT_BEGIN_BYTES - NARROW_STEP))
		position = Max(position - NARROW_STEP, FIRST_POSITION);
	return index_of_position(position);
}
