/*
 * delivery.c
 *	  Chosen entries, in log order: verdict, item in the chosen log, news for the backend that waits.  Process: consensus worker.
 *
 * Must never look at tables: the verdict follows from the log alone, so every node and every restart finds the same.
 *
 * Invariants
 *	 1. The item of an index is in the chosen log before its backend or the apply worker hears of it.
 *	 2. proposal_learned is called in log order, and before chosen_index is published.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "base/node/log_format.h"
#include "consensus/verdict.h"
#include "consensus/worker_internal.h"
#include "ipc/apply/open_requests.h"
#include "ipc/flow/bulk_flow.h"
#include "ipc/flow/hot_keys.h"
#include "ipc/positions/database_positions.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/entries/chosen_log.h"
#include "log/entries/token_memory.h"
#include "log/entries/writeset.h"

#define ITEMS_PER_WRITE 256

/* Where the last ACCEPTED record of each recent slot stands in the journal. */
typedef struct PlaceOfSlot
{
	PaxosSlot	slot;
	JournalPlace place;
} PlaceOfSlot;

static PlaceOfSlot *places = NULL;	/* ring, slot s at s & (place_capacity - 1) */
static uint64 place_capacity = 0;
static PaxosSlot last_delivered = 0;
static Certifier certifier;
static int	log_format = LOG_FORMAT_RELEASED;	/* in force at the entry behind last_delivered, by the log alone: worker.config may be ahead of it */

static PlaceOfSlot *
place_of(PaxosSlot slot)
{
	return &places[slot & (place_capacity - 1)];
}

static void
grow_places(void)
{
	PlaceOfSlot *old_places = places;
	uint64		old_capacity = place_capacity;

	place_capacity = Max(old_capacity * 2, WINDOW_SLOTS);
	places = MemoryContextAllocExtended(TopMemoryContext, place_capacity * sizeof(PlaceOfSlot), MCXT_ALLOC_ZERO | MCXT_ALLOC_HUGE);
	for (uint64 i = 0; i < old_capacity; i++)
		if (old_places[i].slot > last_delivered)
			*place_of(old_places[i].slot) = old_places[i];
	if (old_places != NULL)
		pfree(old_places);
}

/*
 * The ring grows in recovery: in the journal the hint that a slot is chosen may stand after acceptances of slots that the delivery of that
 * slot had made room for, a window or more further on.
 */
void
delivery_note_place(PaxosSlot slot, JournalPlace place)
{
	PlaceOfSlot *entry;

	if (slot <= last_delivered)
		return;					/* accepted once more: delivered long ago */
	while (place_capacity == 0 || (place_of(slot)->slot > last_delivered && place_of(slot)->slot != slot))
		grow_places();
	entry = place_of(slot);
	entry->slot = slot;
	entry->place = place;
}

/* Fresh memory of the system's, which it gives page by page as it is used. */
static Certifier *
get_certifier(void)
{
	void	   *memory;

	if (certifier.keys.capacity != 0)
		return &certifier;
	memory = calloc(1, certifier_memory_size(CERTIFIER_KEY_CAPACITY, CERTIFIER_TOKEN_CAPACITY));
	if (memory == NULL)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	certifier_init(&certifier, memory, CERTIFIER_KEY_CAPACITY, CERTIFIER_TOKEN_CAPACITY);
	return &certifier;
}

/* The memory is ours from here on. */
void
delivery_begin_after(PaxosSlot slot, const Certifier *restored, int restored_log_format)
{
	certifier = *restored;
	log_format = restored_log_format;
	last_delivered = slot;
	pg_atomic_write_u64(&QuorumShmem->foreign_chosen_index, slot);
	(void) publish_chosen_index(slot);
}

void
delivery_restored(void)
{
	token_memory_publish(get_certifier());
}

PaxosSlot
delivery_last(void)
{
	return last_delivered;
}

/* What follows from there has all pieces of each transaction whose last entry is still to come. */
PaxosSlot
delivery_state_index(void)
{
	uint64		first_piece = chunk_groups_first_index(get_certifier()->pieces);

	return first_piece != 0 ? first_piece - 1 : last_delivered;
}

static LogVerdict
verdict_of(const PaxosChosen *chosen, CertifierVerdict *verdict)
{
	PaxosValue *value = chosen->value;
	LogVerdict	log_verdict = entry_verdict(get_certifier(), log_format, chosen->slot, value->id, value->kind, chosen->duplicate,
											value->bytes, value->length, verdict);

	if (log_verdict == LOG_VERDICT_CONFIG)
	{
		members_take_config(chosen->slot, (const char *) value->bytes, value->length);
		log_format = member_config_log_format((const char *) value->bytes, value->length);
	}
	return log_verdict;
}

static void
note_hot_keys(const PaxosChosen *chosen, const LogItem *item, const CertifierVerdict *verdict)
{
	WriteSetHeader header;

	if (!worker.restoring && worker.config.writes != WRITES_LEADER &&
		(item->verdict == LOG_VERDICT_APPLY || verdict->reason == CERTIFIER_CONFLICT) &&
		writeset_peek_header((const char *) chosen->value->bytes, chosen->value->length, &header))
		hot_keys_note_entry(chosen->slot, chosen->value->id.origin, &header, verdict);
}

static void
make_item(const PaxosChosen *chosen, LogItem *item, CertifierVerdict *verdict)
{
	PaxosValue *value = chosen->value;
	PlaceOfSlot *place = place_of(chosen->slot);
	WriteSetHeader header;

	if (place->slot != chosen->slot || place->place.length != value->length)
		elog(FATAL, "log index %llu was delivered without being in the journal", (unsigned long long) chosen->slot);

	memset(item, 0, sizeof(LogItem));
	item->verdict = verdict_of(chosen, verdict);
	if (item->verdict == LOG_VERDICT_APPLY)
		leader_term_note_entry(get_certifier(), chosen->slot, value->id);
	leader_term_note_serial_order(get_certifier(), chosen->slot);
	note_hot_keys(chosen, item, verdict);
	item->reason = (uint8) verdict->reason;
	item->conflict_index = verdict->conflict_index;
	item->value_kind = (uint8) value->kind;
	item->origin = value->id.origin;
	item->incarnation = value->id.incarnation;
	item->sequence = value->id.sequence;
	item->segment_number = place->place.segment_number;
	item->offset = place->place.offset;
	item->length = value->length;
	item->payload_crc = place->place.crc;
	if (open_requests_note_entry(chosen->slot, item, (const char *) value->bytes))
	{
		worker.apply_is_urgent = true;
		worker.last_ddl_index = chosen->slot;
	}
	if (item->verdict != LOG_VERDICT_APPLY || !writeset_peek_header((const char *) value->bytes, value->length, &header))
		return;
	if (header.database_tag != 0)
		note_tagged_index(chosen->slot);
	worker.databases_to_apply |= UINT64CONST(1) << (header.database_tag % 64);
	if (log_format >= LOG_FORMAT_NONCES && (header.flags & WRITESET_NONCE) != 0)
		item->nonce = header.token;
	if (header.piece_count > 0 && worker.last_ddl_index != chosen->slot)
		worker.last_streamed_index = chosen->slot;
}

/* True: a backend is to commit it.  A duplicate whose first occurrence told finds nobody; one that is too old to be known took no effect. */
static bool
tell_backend(uint64 index, const LogItem *item, const CertifierVerdict *verdict)
{
	if (worker.restoring || item->origin != worker.journal_identity.node_id || item->incarnation != worker.incarnation)
		return false;
	worker.delivered_own = worker.apply_is_urgent = true;
	return proposal_learned(item->sequence, index,
							item->verdict == LOG_VERDICT_APPLY || item->verdict == LOG_VERDICT_CONFIG || item->verdict == LOG_VERDICT_PIECE,
							verdict);
}

static void
tell_backends(uint64 first_index, const LogItem *items, const CertifierVerdict *verdicts, int count)
{
	uint64		foreign_index = 0;

	for (int i = 0; i < count; i++)
		if (!tell_backend(first_index + i, &items[i], &verdicts[i]) && items[i].verdict == LOG_VERDICT_APPLY)
			foreign_index = first_index + i;
	if (foreign_index != 0)
		pg_atomic_write_u64(&QuorumShmem->foreign_chosen_index, foreign_index);
}

void
delivery_chosen(const PaxosChosen *chosen, size_t count)
{
	LogItem		items[ITEMS_PER_WRITE];
	CertifierVerdict verdicts[ITEMS_PER_WRITE];

	for (size_t done = 0; done < count;)
	{
		int			batch = Min(count - done, ITEMS_PER_WRITE);

		for (int i = 0; i < batch; i++)
			make_item(&chosen[done + i], &items[i], &verdicts[i]);
		last_delivered = chosen[done + batch - 1].slot;
		chosen_log_write(chosen[done].slot, items, batch);
		if (!worker.restoring)
			token_memory_publish(get_certifier());
		tell_backends(chosen[done].slot, items, verdicts, batch);
		if (publish_chosen_index(chosen[done + batch - 1].slot))
			worker.entries_to_apply += batch;
		done += batch;
	}
	open_requests_wake_writer();
	bulk_flow_note_log_place(get_certifier()->pieces->place);
}
