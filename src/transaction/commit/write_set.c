/*
 * write_set.c
 *	  Encodes the write set of the current transaction.  See write_set.h.  Runs in a client backend,
 *	  before commit.
 *
 * For the order of the changes, see change_order.h.  Sequence positions normally precede the rows,
 * so that nextval() is already past the rows' values when they are applied.  They come last after a
 * TRUNCATE that restarts sequences, which would undo them, and after the definition of a newly
 * replicated table, whose sequences do not exist until then.  They also follow rows that were sent
 * before COMMIT.  Only a single primary does that, so no other node calls nextval() meanwhile.
 *
 * Must never send a write set without checking that it contains all changes.  Locks: none.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "utils/timestamp.h"

#include "base/catalog/instance.h"
#include "base/node/commit_token.h"
#include "base/node/config.h"
#include "base/util/require.h"
#include "base/util/wait.h"
#include "ipc/proposals/abandoned_commits.h"
#include "log/entries/subscription_progress.h"
#include "log/entries/token_rows.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/effects/xid_floor.h"
#include "transaction/capture/keys/advisory_locks.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/capture/rows/change_store.h"
#include "transaction/commit/write_set.h"

#define ROOM_FOR_HEADER (32 * 1024)	/* Also covers the keys of collations, 16 for each index that has one. */
#define ABANDONED_POLL_MS 10
#define BYTES_OF_SEQUENCES 100	/* Typical size for one table. Any excess comes out of ROOM_FOR_HEADER. */

/* The sequence positions, encoded as one more change of the stream. */
static StringInfoData sequences;
static bool sequences_go_last;

/*
 * The rows of a newly replicated table are always sent in chunks, where each change carries its
 * length, because some nodes skip them.
 */
bool
write_set_needs_chunks(void)
{
	if (change_store_is_in_file() || capture_makes_table())
		return true;
	return change_store_length() + certified_keys_most_bytes() +
		(uint64) capture_inserted_table_count() * BYTES_OF_SEQUENCES + ROOM_FOR_HEADER >
		LOG_ENTRY_MAX_BYTES;
}

/* ---- in chunks ---- */

static void
encode_sequences(void)
{
	uint32		prefix = 0;

	initStringInfo(&sequences);
	appendBinaryStringInfo(&sequences, (char *) &prefix, sizeof(prefix));
	if (capture_put_sequences(&sequences) == 0)
	{
		resetStringInfo(&sequences);
		return;
	}
	prefix = pg_hton32((uint32) (sequences.len - sizeof(prefix)));
	memcpy(sequences.data, &prefix, sizeof(prefix));
}

bool
write_set_read_begin(bool continues)
{
	uint32	   *order;

	capture_check_completeness();
	order = capture_order();
	continues = continues && change_store_read_on(order);
	if (!continues)
		change_store_read_begin(order);
	sequences_go_last = continues || capture_sequences_go_last();
	encode_sequences();
	return continues;
}

static Size
read_sequences(char *buffer, Size size)
{
	Size		part = Min(size, (Size) (sequences.len - sequences.cursor));

	memcpy(buffer, sequences.data + sequences.cursor, part);
	sequences.cursor += (int) part;
	return part;
}

Size
write_set_read(char *buffer, Size size)
{
	Size		done = 0;

	if (!sequences_go_last)
		done = read_sequences(buffer, size);
	done += change_store_read(buffer + done, size - done);
	if (sequences_go_last)
		done += read_sequences(buffer + done, size - done);
	return done;
}

/* ---- the final entry ---- */

static uint32
put_changes(StringInfo payload)
{
	uint32	   *order = capture_order();
	uint32		count = 0;

	if (!capture_sequences_go_last())
		count += capture_put_sequences(payload);
	count += change_store_put_all(payload, order);
	if (capture_sequences_go_last())
		count += capture_put_sequences(payload);
	if (order != NULL)
		pfree(order);
	return count;
}

/* DDL may change or use roles and databases, which all databases share. */
static bool
orders_databases(void)
{
	return capture_changes_schema() && instance_is_replicated();
}

void
write_set_encode(StringInfo payload, const WriteSetHeader *chunks, bool is_prepared)
{
	uint32		key_count;
	uint32		change_count = 0;
	uint64		base;

	/* A chunk that was left in flight for a request has been awaited since. */
	Require(chunks == NULL || chunks->piece_count == 0 || chunks->newest_pieces[0] != 0);
	Require(chunks != NULL || !capture_makes_table());
	capture_check_completeness();
	writeset_begin(payload);
	key_count = certified_keys_encode(payload, token_promise_highest_base(), &base);
	if (chunks != NULL)
		writeset_put_pieces(payload, chunks);
	if (quorum_token[0] != '\0')
		change_count += token_rows_put_owner(payload);

	/* For an orphan the apply worker needs the progress alone, and cannot skip every kind of change. */
	if (is_prepared)
		change_count += subscription_progress_put(payload);
	if (chunks == NULL)
		change_count += put_changes(payload);
	if (!is_prepared)
		change_count += subscription_progress_put(payload);
	change_count += xid_floor_put(payload);
	writeset_finish(payload, base, (chunks != NULL ? WRITESET_PIECES : 0) | (orders_databases() ? WRITESET_ALONE : 0),
					quorum_token[0] != '\0' ? commit_token_hash(quorum_token) : 0,
					key_count, change_count);
}

void
write_set_vouch_for_locks(char *payload)
{
	bool		has_whole_table = certified_keys_have_whole_table();
	Deadline	deadline = has_whole_table ? deadline_in_ms(quorum_election_timeout_ms) : 0;

	/*
	 * The flag says that this node's locks keep the entry apart from its other entries.  An
	 * abandoned one has lost its locks, but may still take effect.  That matters only if one of the
	 * two locks a whole table.  This transaction waits only if it is that one; otherwise it goes on
	 * without the flag.
	 */
	while (abandoned_commit_is_pending(!has_whole_table))
		if (!wait_until(deadline, ABANDONED_POLL_MS, WAIT_TURN))
			return;

	/* An advisory lock does not block apply, so such an entry may have taken effect unseen under it. */
	if (!advisory_locks_precede(abandoned_commit_last_index()))
		writeset_set_flag(payload, WRITESET_APART);
}
