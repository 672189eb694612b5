/*
 * frame_checksum.c
 *	  The core's checksum (core/crc32c.h) in the server, which has the processor's instructions for it.  Programs without a server link core/crc32c.c instead.
 *
 * Process: the consensus worker, and whoever reads the core's formats.
 */
#include "postgres.h"

#include "base/util/file_bytes.h"
#include "consensus/core/crc32c.h"

uint32_t
crc32c_compute(const uint8_t *bytes, size_t length)
{
	return crc_of(bytes, length);
}
