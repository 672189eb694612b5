/*
 * moved_address.c
 *	  Reads and writes the file of member addresses that are not in the log yet; see
 *	  moved_address.h.
 *
 * Format, big-endian: u32 magic, u8 version, u8 count; for each address u32 node ID, u16 length and
 * old conninfo, u16 length and new conninfo; then a u32 CRC32C of all preceding bytes.
 *
 * Process: consensus worker.  Locks: none.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "libpq/pqformat.h"
#include "storage/fd.h"

#include "base/node/moved_address.h"
#include "base/node/shmem.h"
#include "base/util/file_bytes.h"

#define MOVED_PATH QUORUM_DIRECTORY "/moved_addresses"
#define MOVED_TEMPORARY_PATH MOVED_PATH ".tmp"
#define MOVED_MAGIC 0x51524D41	/* QRMA */
#define MOVED_VERSION 1
#define HEAD_BYTES 6
#define CRC_BYTES 4
#define MOST_BYTES (HEAD_BYTES + QUORUM_MAX_MOVED * (8 + 2 * QUORUM_MAX_ADDRESS) + CRC_BYTES)

StaticAssertDecl(QUORUM_MAX_MOVED == QUORUM_MAX_MEMBERS &&
				 QUORUM_MAX_ADDRESS == QUORUM_MAX_CONNINFO, "one address for each member");

static void
put_text(StringInfo bytes, const char *text)
{
	pq_sendint16(bytes, (uint16) strlen(text));
	appendBinaryStringInfo(bytes, text, (int) strlen(text));
}

void
moved_addresses_write(const MovedAddress *addresses, int count)
{
	StringInfoData bytes;

	if (count == 0)
	{
		if (access(MOVED_PATH, F_OK) == 0)
			(void) durable_unlink(MOVED_PATH, LOG);
		return;
	}
	initStringInfo(&bytes);
	pq_sendint32(&bytes, MOVED_MAGIC);
	pq_sendint8(&bytes, MOVED_VERSION);
	pq_sendint8(&bytes, (uint8) count);
	for (int i = 0; i < count; i++)
	{
		pq_sendint32(&bytes, addresses[i].node_id);
		put_text(&bytes, addresses[i].old_conninfo);
		put_text(&bytes, addresses[i].conninfo);
	}
	pq_sendint32(&bytes, crc_of(bytes.data, bytes.len));
	file_replace(MOVED_PATH, MOVED_TEMPORARY_PATH, &bytes);
	pfree(bytes.data);
}

/* Returns false if the text is truncated, too long, or contains a zero byte. */
static bool
take_text(const uint8 **at, const uint8 *end, char *text)
{
	Size		length;

	if (end - *at < 2)
		return false;
	length = (Size) (*at)[0] << 8 | (*at)[1];
	*at += 2;
	if (length >= QUORUM_MAX_ADDRESS || (Size) (end - *at) < length || memchr(*at, '\0', length) != NULL)
		return false;
	memcpy(text, *at, length);
	text[length] = '\0';
	*at += length;
	return true;
}

static bool
decode(const uint8 *bytes, Size length, MovedAddress *addresses, int *count)
{
	const uint8 *at = bytes + HEAD_BYTES;
	const uint8 *end = bytes + length - CRC_BYTES;

	if (length < HEAD_BYTES + CRC_BYTES || get_uint32(end) != crc_of(bytes, length - CRC_BYTES) ||
		get_uint32(bytes) != MOVED_MAGIC ||
		bytes[4] != MOVED_VERSION || bytes[5] > QUORUM_MAX_MOVED)
		return false;
	*count = bytes[5];
	for (int i = 0; i < *count; i++)
	{
		if (end - at < 4)
			return false;
		addresses[i].node_id = get_uint32(at);
		at += 4;
		if (!take_text(&at, end, addresses[i].old_conninfo) || !take_text(&at, end, addresses[i].conninfo))
			return false;
	}
	return at == end;
}

int
moved_addresses_read(MovedAddress *addresses)
{
	StringInfoData content;
	int			count = 0;

	if (!file_read(MOVED_PATH, MOST_BYTES, &content))
		return 0;
	if (!decode((uint8 *) content.data, content.len, addresses, &count))
	{
		ereport(LOG,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("file \"%s\" cannot be read, and is not used", MOVED_PATH),
				 errhint("If members have moved, call quorum.alter_node() for them again.")));
		count = 0;
	}
	pfree(content.data);
	return count;
}
