/*
 * frame_checksum.c
 *	  Implements the core's checksum (core/crc32c.h) with the server's hardware-accelerated CRC.
 *	  Standalone programs link core/crc32c.c instead.
 *
 * Process: the consensus worker, and any other that reads the core's formats.
 */
#include "postgres.h"

#include "base/util/file_bytes.h"
#include "consensus/core/crc32c.h"

uint32_t
crc32c_compute(const uint8_t *bytes, size_t length)
{
	return crc_of(bytes, length);
}
