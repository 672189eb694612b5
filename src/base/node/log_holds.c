/*
 * log_holds.c
 *	  The bytes of log holds, and their copy in shared memory; see the header.
 *
 * The bytes come from a peer or from disk: decoding checks them, and never raises an error.
 *
 * Locks: a spinlock of its own.
 */
#include "postgres.h"

#include "libpq/pqformat.h"
#include "storage/spin.h"

#include "base/node/log_holds.h"
#include "base/util/file_bytes.h"

#define BYTES_AFTER_NAME 22

typedef struct SharedHolds
{
	slock_t		mutex;
	PublishedHolds published;
} SharedHolds;

static SharedHolds *shared = NULL;

LogHold *
log_holds_find(LogHolds *holds, const char *node_name)
{
	for (int i = 0; i < holds->count; i++)
		if (strcmp(holds->items[i].node_name, node_name) == 0)
			return &holds->items[i];
	return NULL;
}

/* ---- bytes ---- */

void
log_holds_encode(const LogHolds *holds, StringInfo buffer)
{
	pq_sendint8(buffer, (uint8) holds->count);
	for (int i = 0; i < holds->count; i++)
	{
		const LogHold *hold = &holds->items[i];

		pq_sendint8(buffer, (uint8) strlen(hold->node_name));
		appendStringInfoString(buffer, hold->node_name);
		pq_sendint8(buffer, (uint8) hold->state);
		pq_sendint8(buffer, hold->awaits_clone ? 1 : 0);
		pq_sendint32(buffer, hold->node_id);
		pq_sendint64(buffer, hold->from_index);
		pq_sendint64(buffer, (uint64) hold->expires_at);
	}
}

/* Returns the number of bytes used; 0: malformed. */
static Size
decode_hold(LogHold *hold, const uint8 *bytes, Size length)
{
	Size		name_length = length > 0 ? bytes[0] : 0;
	const uint8 *rest;

	if (name_length == 0 || name_length >= NAMEDATALEN || length < 1 + name_length + BYTES_AFTER_NAME)
		return 0;
	rest = bytes + 1 + name_length;
	if (memchr(bytes + 1, '\0', name_length) != NULL || rest[0] > HOLD_TOO_LARGE || rest[1] > 1)
		return 0;
	memcpy(hold->node_name, bytes + 1, name_length);
	hold->state = (LogHoldState) rest[0];
	hold->awaits_clone = rest[1] == 1;
	hold->node_id = get_uint32(rest + 2);
	hold->from_index = get_uint64(rest + 6);
	hold->expires_at = (TimestampTz) get_uint64(rest + 14);
	if (hold->from_index == 0 || !IS_VALID_TIMESTAMP(hold->expires_at))
		return 0;
	return 1 + name_length + BYTES_AFTER_NAME;
}

bool
log_holds_decode(LogHolds *holds, const uint8 *bytes, Size length)
{
	Size		offset = 1;

	memset(holds, 0, sizeof(LogHolds));
	if (length == 0 || bytes[0] == 0 || bytes[0] > MAX_LOG_HOLDS)
		return false;
	while (holds->count < bytes[0])
	{
		LogHold    *hold = &holds->items[holds->count];
		Size		used = decode_hold(hold, bytes + offset, length - offset);

		if (used == 0 || log_holds_find(holds, hold->node_name) != NULL)
			return false;
		offset += used;
		holds->count++;
	}
	return offset == length;
}

/* ---- shared memory ---- */

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedArea log_holds_area = {
	.name = "pg_quorum log holds",
	.pointer = &shared,
	.size = sizeof(SharedHolds),
	.initialize = initialize_shared
};

void
log_holds_publish(const PublishedHolds *published)
{
	SpinLockAcquire(&shared->mutex);
	shared->published = *published;
	SpinLockRelease(&shared->mutex);
}

void
log_holds_get(PublishedHolds *published)
{
	SpinLockAcquire(&shared->mutex);
	*published = shared->published;
	SpinLockRelease(&shared->mutex);
}
