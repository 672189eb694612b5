/*
 * test_certifier_prepared.c
 *	  A cancellation entry tells the truth about a prepared transaction, or says that it is forgotten.
 */
#include <stdlib.h>

#include "log/entries/certifier.h"
#include "random.h"
#include "tap.h"

#define CAPACITY 8

static Certifier certifier;
static uint64_t last_index;

static void
begin(void)
{
	free(certifier.keys.ring);
	certifier_init(&certifier, calloc(1, certifier_memory_size(CAPACITY, CAPACITY)), CAPACITY, CAPACITY);
	last_index = 0;
}

static CertifierVerdict
verdict_on(PreparedId id, uint64_t base, uint64_t token, bool is_fence)
{
	CertifierEntry entry = {.index = ++last_index, .base = base, .token = token, .is_fence = is_fence, .prepared = id};
	CertifierVerdict verdict;

	certify(&certifier, &entry, &verdict);
	return verdict;
}

static CertifierReason
commit(uint32_t origin, uint64_t number, uint64_t base)
{
	return verdict_on((PreparedId) {origin, number}, base, 0, false).reason;
}

static CertifierVerdict
cancel(uint32_t origin, uint64_t number, uint64_t after_index)
{
	return verdict_on((PreparedId) {origin, number}, after_index, number, true);
}

static void
the_first_of_the_two_entries_decides(void)
{
	CertifierVerdict verdict;

	begin();
	ok(commit(1, 11, 0) == CERTIFIER_APPLY, "a prepared transaction takes effect");
	verdict = cancel(1, 11, 0);
	ok(verdict.reason == CERTIFIER_TOKEN_COMMITTED && verdict.conflict_index == 1, "a later cancellation learns its index");
	(void) verdict_on((PreparedId) {0}, 0, 11, true);
	ok(cancel(1, 11, 0).reason == CERTIFIER_TOKEN_COMMITTED, "also after an ordinary fence of the same number");
	ok(cancel(1, 12, 0).reason == CERTIFIER_APPLY, "an earlier cancellation takes effect");
	ok(commit(1, 12, 0) == CERTIFIER_FENCED, "and then the transaction does not");
	ok(cancel(1, 12, 0).reason == CERTIFIER_FENCED, "the question can be repeated");
	for (uint64_t number = 100; number < 100 + CAPACITY; number++)
		(void) cancel(1, number, 0);
	ok(commit(1, 12, 0) == CERTIFIER_TOO_OLD, "nor does it once the cancellation is forgotten");
	ok(verdict_on((PreparedId) {1, 13}, 0, 14, true).reason == CERTIFIER_MALFORMED, "a cancellation of two names is malformed");
}

static void
an_idempotency_key_is_not_cancelled(void)
{
	begin();
	(void) cancel(1, 11, 0);
	ok(verdict_on((PreparedId) {1, 11}, 0, 77, false).reason == CERTIFIER_FENCED, "an attempt with a key is cancelled");
	ok(verdict_on((PreparedId) {1, 12}, 0, 77, false).reason == CERTIFIER_APPLY, "the next attempt with that key commits");
	ok(verdict_on((PreparedId) {1, 13}, 0, 77, false).reason == CERTIFIER_TOKEN_COMMITTED &&
	   cancel(1, 13, 0).reason == CERTIFIER_APPLY, "and a third does not pass for the second");
}

static void
an_absent_origin_keeps_its_verdicts(void)
{
	begin();
	(void) commit(1, 11, 0);
	for (uint64_t i = 0; i < 3 * PREPARED_VERDICTS_PER_ORIGIN; i++)
		(void) commit(2, 1000 + i, last_index);
	ok(cancel(1, 11, 0).conflict_index == 1, "a commit is remembered however much another node writes");
	ok(cancel(1, 12, 0).reason == CERTIFIER_APPLY, "and so is the absence of one");
	ok(cancel(2, 1000, 1).reason == CERTIFIER_TOO_OLD, "the busy node's oldest commit is reported as forgotten");
}

/* Transaction n is tried when the log is at indexes[n], and its entry is the next one or is lost. */
static void
no_answer_is_wrong(void)
{
	enum {COUNT = 20000};
	static uint32_t origins[COUNT];
	static uint64_t indexes[COUNT];
	static bool commits[COUNT];
	int			answers[CERTIFIER_NO_PIECES + 1] = {0};
	bool		is_true = true;

	begin();
	random_seed(1);
	for (uint32_t n = 1; n < COUNT; n++)
	{
		origins[n] = random_below(2) == 0 ? 1 : 2 + n / 400 + random_below(8);
		indexes[n] = last_index;
		commits[n] = random_below(4) != 0 && commit(origins[n], n, last_index) == CERTIFIER_APPLY;
	}
	for (uint32_t n = 1; n < COUNT; n += 7)
	{
		CertifierVerdict verdict = cancel(origins[n], n, indexes[n]);

		answers[verdict.reason]++;
		if (verdict.reason == CERTIFIER_TOKEN_COMMITTED)
			is_true &= commits[n] && verdict.conflict_index == indexes[n] + 1;
		else if (verdict.reason != CERTIFIER_TOO_OLD)
			is_true &= !commits[n] && verdict.reason == CERTIFIER_APPLY;
	}
	ok(is_true, "no answer is wrong while rings overflow and origins are evicted");
	ok(answers[CERTIFIER_APPLY] > 0 && answers[CERTIFIER_TOKEN_COMMITTED] > 0 && answers[CERTIFIER_TOO_OLD] > 0 &&
	   certifier.prepared->floor > 0, "all three answers have occurred");
}

int
main(void)
{
	the_first_of_the_two_entries_decides();
	an_idempotency_key_is_not_cancelled();
	an_absent_origin_keeps_its_verdicts();
	no_answer_is_wrong();
	free(certifier.keys.ring);
	return tap_done();
}
