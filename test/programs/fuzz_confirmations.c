/*
 * fuzz_confirmations.c
 *	  Requests for confirmation and their answers with wrong bytes: fuzz_confirmations(seed).
 *
 * It is compiled together with the readers, and stands in for the chosen log.  It returns how many
 * damaged requests were accepted and rejected, and how many damaged answers read as malformed.
 */
#include "postgres.h"

#include "common/pg_prng.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"

#include "log/entries/confirmation.h"

PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(fuzz_confirmations);

#define ROUNDS 50000
#define GROUP 77
#define INDEX 100

static pg_prng_state generator;
static StringInfoData entry;

void
chosen_log_read_head(const LogItem *item, char *bytes, uint32 length)
{
	if (length > item->length)
		elog(ERROR, "read past the end of the entry");
	memcpy(bytes, entry.data, length);
}

char *
chosen_log_read_payload(const LogItem *item)
{
	return memcpy(palloc(item->length), entry.data, item->length);
}

bool
chosen_log_try_read_item(uint64 index, LogItem *item)
{
	return false;
}

static int
below(int end)
{
	return (int) pg_prng_uint64_range(&generator, 0, end - 1);
}

static LogItem
item_of_entry(bool is_damaged)
{
	if (is_damaged && below(4) == 0)
		entry.len = below(entry.len);
	else if (is_damaged && below(8) == 0)
		appendStringInfoChar(&entry, (char) below(256));
	else if (is_damaged)
		entry.data[below(entry.len)] = (char) below(256);
	return (LogItem) {.index = INDEX, .verdict = LOG_VERDICT_PIECE, .length = entry.len};
}

static bool
try_request(bool is_damaged)
{
	ConfirmRequest request = {
		.chunks = {.piece_group = GROUP, .piece_count = 2, .newest_pieces = {99, 98}},
		.node_count = 2, .nodes = {2, 3}
	};
	LogItem		item;

	resetStringInfo(&entry);
	confirm_request_encode(&entry, &request);
	item = item_of_entry(is_damaged);
	if (!confirm_request_read(&item, &request))
		return false;
	if (request.node_count != 2 || request.chunks.piece_count >= INDEX ||
		request.chunks.newest_pieces[0] >= INDEX)
		elog(ERROR, "a request out of bounds was accepted");
	return true;
}

/* Returns whether it read as malformed. */
static bool
try_refusal(bool is_damaged)
{
	ConfirmAnswer answer = {.group = GROUP};
	LogItem		item;

	confirm_answer_refuse(&answer, ERRCODE_UNDEFINED_OBJECT, "no \xc3\xa4 here", "Create it.");
	resetStringInfo(&entry);
	confirm_answer_encode(&entry, &answer);
	item = item_of_entry(is_damaged);
	memset(&answer, 0, sizeof(answer));
	if (!confirm_answer_read(&item, GROUP, &answer))
		return false;
	if (answer.outcome != CONFIRM_REFUSED)
		elog(ERROR, "a damaged refusal was taken for consent");
	(void) pg_verifymbstr(answer.message, (int) strlen(answer.message), false);
	(void) pg_verifymbstr(answer.hint, (int) strlen(answer.hint), false);
	if (!is_damaged && (answer.sqlerrcode != ERRCODE_UNDEFINED_OBJECT || strcmp(answer.hint, "Create it.") != 0))
		elog(ERROR, "a refusal did not read as it was written");
	return answer.sqlerrcode == ERRCODE_DATA_CORRUPTED;
}

Datum
fuzz_confirmations(PG_FUNCTION_ARGS)
{
	int			accepted = 0;
	int			malformed = 0;

	pg_prng_seed(&generator, PG_GETARG_INT64(0));
	initStringInfo(&entry);
	if (!try_request(false) || try_refusal(false))
		elog(ERROR, "an intact entry was not read");
	for (int round = 0; round < ROUNDS; round++)
	{
		accepted += try_request(true);
		malformed += try_refusal(true);
	}
	PG_RETURN_TEXT_P(cstring_to_text(psprintf("%d %d %d", accepted, ROUNDS - accepted, malformed)));
}
