/*
 * verdict.c
 *	  The verdict over an entry of the log.  Process: consensus worker, compactor, backends in quorum.log_state().
 *
 * Must never look at anything but the entry and what came before it in the log: every node, every restart and every log state has to
 * come to the same.  It stands here alone, so that there is nothing to keep equal.
 */
#include "postgres.h"

#include "base/node/log_format.h"
#include "base/node/member_config.h"
#include "consensus/verdict.h"
#include "log/entries/chunk.h"
#include "log/entries/writeset.h"



static LogVerdict
reject(CertifierVerdict *verdict, CertifierReason reason, uint64 index)
{
	verdict->reason = reason;
	verdict->conflict_index = index;
	return LOG_VERDICT_REJECTED;
}

static LogVerdict
piece_verdict(ChunkGroups *pieces, int log_format, uint64 index, PaxosProposalId id, const ChunkHead *head,
			  CertifierVerdict *verdict)
{
	ChunkGroupId group = {id.origin, id.incarnation, head->group};

	if ((head->is_early || head->kind == CHUNK_COMMITTING) && log_format < LOG_FORMAT_EARLY_CHUNKS)
		return reject(verdict, CERTIFIER_MALFORMED, index);

	/* Release 1.1 takes these for malformed write sets, and all nodes must agree. */
	if (head->kind == CHUNK_REQUEST || head->kind == CHUNK_ANSWER)
	{
		if (log_format < LOG_FORMAT_CONFIRMATION)
			return reject(verdict, CERTIFIER_MALFORMED, index);
		if (head->kind == CHUNK_REQUEST)
			chunk_groups_keep(pieces, group);
	}
	else if (head->kind == CHUNK_COMMITTING && log_format >= LOG_FORMAT_KEEPALIVE)
		chunk_groups_keep(pieces, group);
	else if (head->kind == CHUNK_CANCELED)
		chunk_groups_cancel(pieces, group);
	else if (head->kind == CHUNK_DATA && !chunk_groups_add(pieces, group, index))
		return reject(verdict, CERTIFIER_NO_PIECES, index);
	return LOG_VERDICT_PIECE;
}

/* A start of a node, by one number: no cluster sees so many nodes or starts. */
static uint64
user_of(PaxosProposalId id)
{
	return (uint64) id.origin << 40 ^ id.incarnation;
}

/* A write set that cannot be read is the same on every node, so rejecting it is a verdict like any other. */
static LogVerdict
data_verdict(Certifier *certifier, int log_format, uint64 index, PaxosProposalId id, const uint8 *bytes, uint32 length,
			 CertifierVerdict *verdict)
{
	WriteSetHeader header;
	CertifierEntry entry = {.index = index};
	ChunkHead	piece;

	if (log_format >= LOG_FORMAT_CHUNKS && chunk_peek((const char *) bytes, length, &piece))
	{
		if (piece.is_tagged &&
			(log_format < LOG_FORMAT_INSTANCE || piece.kind != CHUNK_DATA || length < chunk_stream_offset(true)))
			return reject(verdict, CERTIFIER_MALFORMED, index);
		return piece_verdict(certifier->pieces, log_format, index, id, &piece, verdict);
	}
	if (!writeset_peek_header((const char *) bytes, length, &header) ||
		(log_format < LOG_FORMAT_CHUNKS && (header.flags & (WRITESET_PIECES | WRITESET_APART)) != 0) ||
		(log_format < LOG_FORMAT_INSTANCE && (header.flags & (WRITESET_DATABASE | WRITESET_ALONE)) != 0) ||
		(log_format < LOG_FORMAT_PREPARED_COMMITS && (header.flags & WRITESET_PREPARED) != 0))
		return reject(verdict, CERTIFIER_MALFORMED, index);
	if (header.piece_count > 0)
	{
		entry.proposed_after = chunk_groups_end(certifier->pieces, (ChunkGroupId) {id.origin, id.incarnation, header.piece_group},
												header.piece_count);
		if (entry.proposed_after == 0)
			return reject(verdict, CERTIFIER_NO_PIECES, index);
	}
	if ((header.flags & WRITESET_APART) != 0)
		entry.user = user_of(id);
	entry.base = header.base;
	if ((header.flags & WRITESET_NONCE) != 0)
		entry.proposal = header.token;
	else
		entry.token = header.token;
	entry.is_fence = (header.flags & WRITESET_FENCE) != 0;
	entry.prepared = header.prepared;
	entry.key_count = header.key_count;
	entry.keys = (const uint8 *) header.keys;
	certify(certifier, &entry, verdict);
	return verdict->reason == CERTIFIER_APPLY ? LOG_VERDICT_APPLY : LOG_VERDICT_REJECTED;
}

/*
 * Once all nodes take writes, SSI on the former primary no longer sees them all.  So such a
 * configuration is a request for log order (transaction/capture/keys/serializable.c).
 */
static void
note_multi_primary(Certifier *certifier, uint64 index)
{
	uint8		key[CERTIFIER_KEY_BYTES];
	CertifierEntry entry = {.index = index, .base = index - 1, .key_count = 1, .keys = key};
	CertifierVerdict verdict;

	certifier_put_key(key, CERTIFIER_LOG_ORDER_KEY, CERTIFIER_TABLE_ROW_EXCLUSIVE, 0);
	certify(certifier, &entry, &verdict);
	Assert(verdict.reason == CERTIFIER_APPLY);
}

LogVerdict
entry_verdict(Certifier *certifier, int log_format, uint64 index, PaxosProposalId id, PaxosValueKind kind, bool duplicate,
			  const uint8 *bytes, uint32 length, CertifierVerdict *verdict)
{
	memset(verdict, 0, sizeof(CertifierVerdict));
	if (duplicate)
		return LOG_VERDICT_DUPLICATE;
	if (log_format >= LOG_FORMAT_CHUNKS)
	{
		table_uses_begin(certifier->tables, index);
		chunk_groups_pass(certifier->pieces, id.origin, id.incarnation, length);
	}
	switch (kind)
	{
		case PAXOS_VALUE_NOOP:
			return LOG_VERDICT_NOOP;
		case PAXOS_VALUE_CONFIG:
			if (log_format >= LOG_FORMAT_SSI && member_config_writes((const char *) bytes, length) == WRITES_ANY)
				note_multi_primary(certifier, index);
			return LOG_VERDICT_CONFIG;
		case PAXOS_VALUE_DATA:
			return data_verdict(certifier, log_format, index, id, bytes, length, verdict);
	}
	elog(FATAL, "chosen value of unknown kind %d at log index %llu", (int) kind, (unsigned long long) index);
}
