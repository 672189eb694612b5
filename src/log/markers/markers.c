/*
 * markers.c
 *	  Writes and parses markers; see markers.h.
 *
 * Bytes: u8 kind, the secret, u64 index or OID (network order).  A message goes on with its prefix,
 * a zero byte and its content.  A new layout needs a new kind, because slots outlive an upgrade.
 *
 * Any role may write a logical message with any prefix.  The secret keeps such a message from being
 * taken for a marker.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_control.h"
#include "common/cryptohash.h"
#include "common/sha2.h"
#include "libpq/pqformat.h"
#include "replication/message.h"

#include "base/catalog/service_tables.h"
#include "base/node/config.h"
#include "base/node/log_format.h"
#include "base/util/file_bytes.h"
#include "log/markers/markers.h"

#define MARKER_PREFIX "pg_quorum"
#define SECRET_BYTES 12
#define NUMBER_OFFSET (1 + SECRET_BYTES)
#define HEAD_BYTES (NUMBER_OFFSET + 8)

/*
 * The control file has a random value that lasts as long as the WAL does, and that SQL cannot read.
 * Authentication relies on it too, so only a hash of it is used.
 */
static const uint8 *
secret(void)
{
	static uint8 digest[PG_SHA256_DIGEST_LENGTH];
	static bool is_known = false;
	pg_cryptohash_ctx *hash;

	if (is_known)
		return digest;
	hash = pg_cryptohash_create(PG_SHA256);
	if (pg_cryptohash_init(hash) < 0 ||
		pg_cryptohash_update(hash, (const uint8 *) GetMockAuthenticationNonce(),
							 MOCK_AUTH_NONCE_LEN) < 0 ||
		pg_cryptohash_update(hash, (const uint8 *) MARKER_PREFIX, sizeof(MARKER_PREFIX)) < 0 ||
		pg_cryptohash_final(hash, digest, sizeof(digest)) < 0)
		elog(ERROR, "could not compute the secret of markers: %s", pg_cryptohash_error(hash));
	pg_cryptohash_free(hash);
	is_known = true;
	return digest;
}

static bool
has_relid(MarkerKind kind)
{
	return kind == MARKER_FILL_BEGIN || kind == MARKER_FILL_END;
}

void
marker_write(const Marker *marker)
{
	StringInfoData bytes;

	initStringInfo(&bytes);
	pq_sendbyte(&bytes, (uint8) marker->kind);
	appendBinaryStringInfo(&bytes, (const char *) secret(), SECRET_BYTES);
	pq_sendint64(&bytes, has_relid(marker->kind) ? marker->relid : marker->index);
	if (marker->kind == MARKER_MESSAGE)
	{
		appendBinaryStringInfo(&bytes, marker->prefix, (int) strlen(marker->prefix) + 1);
		appendBinaryStringInfo(&bytes, marker->content, (int) marker->content_size);
	}
#if PG_VERSION_NUM >= 170000
	(void) LogLogicalMessage(MARKER_PREFIX, bytes.data, bytes.len, true, false);
#else
	(void) LogLogicalMessage(MARKER_PREFIX, bytes.data, bytes.len, true);
#endif
	pfree(bytes.data);
}

static bool
parse_message(const char *bytes, Size size, Marker *marker)
{
	const char *end_of_prefix = memchr(bytes, '\0', size);

	if (end_of_prefix == NULL)
		return false;
	marker->prefix = bytes;
	marker->content = end_of_prefix + 1;
	marker->content_size = size - (marker->content - bytes);
	return true;
}

bool
marker_parse(bool transactional, const char *prefix, Size size, const char *bytes, Marker *marker)
{
	uint64		number;

	if (!transactional || size < HEAD_BYTES || strcmp(prefix, MARKER_PREFIX) != 0 ||
		memcmp(bytes + 1, secret(), SECRET_BYTES) != 0)
		return false;
	*marker = (Marker) {.kind = (MarkerKind) bytes[0]};
	number = get_uint64((const uint8 *) bytes + NUMBER_OFFSET);
	switch (marker->kind)
	{
		case MARKER_ENTRY_END:
		case MARKER_PREPARED:
		case MARKER_PREPARED_END:
		case MARKER_COPY:
		case MARKER_GAP:
		case MARKER_ORIGIN:
			marker->index = number;
			return true;
		case MARKER_FILL_BEGIN:
		case MARKER_FILL_END:
			marker->relid = (Oid) number;
			return true;
		case MARKER_MESSAGE:
			if (parse_message(bytes + HEAD_BYTES, size - HEAD_BYTES, marker))
				return true;
			break;
	}
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("the WAL has a marker of pg_quorum that this version cannot read"),
			 errdetail("The marker is of kind %d and has %zu bytes.", bytes[0], size),
			 errhint("Install the version of pg_quorum that wrote this WAL.")));
}

/* Until the format is raised, the node may go back to a release that cannot read this marker. */
void
marker_write_origin(void)
{
	if (XLogLogicalInfoActive() && node_has_started())
		marker_write(&(Marker) {.kind = MARKER_ORIGIN});
}

bool
markers_in_write_sets(void)
{
	/*
	 * Other nodes may serve cluster slots although the setting is off here.  Their table is replicated
	 * before the first one can be created.
	 */
	return node_has_started() &&
		(quorum_cluster_slots || service_table_is_replicated(SERVICE_SLOT));
}
