/*
 * hot_keys.c
 *	  Remembers the last writer of recent keys; see hot_keys.h.
 *
 * Processes: the consensus worker writes, and client backends read.
 */
#include "postgres.h"

#include "base/util/file_bytes.h"
#include "base/util/wait.h"
#include "ipc/flow/hot_keys.h"

#define KEY_SLOTS 4096
#define MOST_KEYS 64			/* a larger entry is bulk work, and would displace the others' keys */
#define HOT_MS 5000
#define HOT_MISSES 2			/* a row that merely moves to another node has one */
#define NEAR_FACTOR 3

typedef struct RecentKey
{
	uint64		hash;
	uint64		index;			/* of its last write */
	uint32		writer;
	uint32		misses;			/* at most HOT_MISSES */
	Deadline	forget_at;		/* the misses count until then */
} RecentKey;

static struct
{
	Deadline	all_cold_at;
	RecentKey	keys[KEY_SLOTS];
}		   *shared = NULL;

const SharedArea hot_keys_area = {
	.name = "pg_quorum hot keys",
	.pointer = &shared,
	.size = sizeof(*shared)
};

static void
add_misses(RecentKey *key, uint32 misses)
{
	key->misses = Min(misses + (deadline_has_passed(key->forget_at) ? 0 : key->misses), HOT_MISSES);
	key->forget_at = deadline_in_ms(HOT_MS);
	if (key->misses == HOT_MISSES)
		shared->all_cold_at = key->forget_at;
}

void
hot_keys_note_entry(uint64 index, uint32 origin, const WriteSetHeader *header,
					const CertifierVerdict *verdict)
{
	bool		has_lost = verdict->reason == CERTIFIER_CONFLICT;

	for (uint32 i = 0; i < header->key_count && header->key_count <= MOST_KEYS; i++)
	{
		const uint8 *bytes = (const uint8 *) header->keys + (Size) i * CERTIFIER_KEY_BYTES;
		uint64		hash = get_uint64(bytes);
		uint8		mode = bytes[sizeof(hash)];
		uint64		base = header->base + get_uint32(bytes + sizeof(hash) + sizeof(mode));
		RecentKey  *key = &shared->keys[hash % KEY_SLOTS];

		if ((mode != CERTIFIER_NO_KEY_UPDATE && mode != CERTIFIER_UPDATE) ||
			(has_lost && i != verdict->key_number))
			continue;

		/* Only a conflict displaces a key that has misses. */
		if (key->hash != hash && !has_lost && key->misses > 0 && !deadline_has_passed(key->forget_at))
			continue;
		if (key->hash != hash)
			*key = (RecentKey) {.hash = hash, .writer = origin};
		if (has_lost)
		{
			add_misses(key, HOT_MISSES);
			continue;
		}

		/* The entry would have lost against a write between its base and its index. */
		if (key->writer != origin && key->index + NEAR_FACTOR * (index - base) >= base)
			add_misses(key, 1);
		else if (key->misses < HOT_MISSES)
			key->misses = 0;
		key->writer = origin;
		key->index = index;
	}
}

bool
hot_keys_exist(void)
{
	return !deadline_has_passed(shared->all_cold_at);
}

bool
key_is_hot(uint64 hash)
{
	const RecentKey *key = &shared->keys[hash % KEY_SLOTS];

	return key->hash == hash && key->misses == HOT_MISSES && !deadline_has_passed(key->forget_at);
}
