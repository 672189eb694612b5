/*
 * resync_state.c
 *	  See resync_state.h.
 */
#include "postgres.h"

#include "storage/spin.h"

#include "ipc/apply/resync_state.h"

typedef struct ResyncState
{
	slock_t		mutex;
	char		text[RESYNC_TEXT_BYTES];
	volatile bool is_announced;
	volatile bool asks_for_clone;
	volatile bool is_pending;
	volatile uint32 refusals;
	uint64		late_table_id;
	ResyncRequest request;
	ResyncResult result;		/* of the latest request that has finished */
} ResyncState;

static ResyncState *shared = NULL;

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedArea resync_state_area = {
	.name = "pg_quorum resync",
	.pointer = &shared,
	.size = sizeof(ResyncState),
	.initialize = initialize_shared
};

void
resync_state_publish(const char *text, bool is_announced, bool asks_for_clone)
{
	SpinLockAcquire(&shared->mutex);
	strlcpy(shared->text, text, sizeof(shared->text));
	shared->is_announced = is_announced;
	shared->asks_for_clone = asks_for_clone;
	SpinLockRelease(&shared->mutex);
}

char *
resync_state_text(void)
{
	char	   *text = palloc(RESYNC_TEXT_BYTES);

	SpinLockAcquire(&shared->mutex);
	strlcpy(text, shared->text, RESYNC_TEXT_BYTES);
	SpinLockRelease(&shared->mutex);
	return text;
}

bool
resync_state_is_announced(void)
{
	return shared->is_announced;
}

bool
resync_state_asks_for_clone(void)
{
	return shared->asks_for_clone;
}

void
resync_state_count_refusal(void)
{
	shared->refusals++;			/* only the apply worker writes it */
}

uint32
resync_state_refusals(void)
{
	return shared->refusals;
}

void
resync_state_note_late(uint64 table_id)
{
	SpinLockAcquire(&shared->mutex);
	shared->late_table_id = table_id;
	SpinLockRelease(&shared->mutex);
}

uint64
resync_state_late_table(void)
{
	uint64		table_id;

	SpinLockAcquire(&shared->mutex);
	table_id = shared->late_table_id;
	SpinLockRelease(&shared->mutex);
	return table_id;
}

bool
resync_request_submit(const ResyncRequest *request)
{
	bool		is_free;

	SpinLockAcquire(&shared->mutex);
	is_free = !shared->is_pending;
	if (is_free)
	{
		shared->request = *request;
		shared->is_pending = true;
	}
	SpinLockRelease(&shared->mutex);
	return is_free;
}

/*
 * If another session submits a request before this one has seen its result, both wait for the later
 * request and get its result, which describes the node's state better.
 */
bool
resync_request_poll(ResyncResult *result)
{
	bool		has_finished;

	SpinLockAcquire(&shared->mutex);
	has_finished = !shared->is_pending;
	*result = shared->result;
	SpinLockRelease(&shared->mutex);
	return has_finished;
}

bool
resync_request_is_pending(void)
{
	return shared->is_pending;
}

ResyncRequest
resync_request_get(void)
{
	ResyncRequest request;

	SpinLockAcquire(&shared->mutex);
	Assert(shared->is_pending);
	request = shared->request;
	SpinLockRelease(&shared->mutex);
	return request;
}

void
resync_request_finish(int sqlerrcode, const char *message)
{
	SpinLockAcquire(&shared->mutex);
	Assert(shared->is_pending);
	shared->result.sqlerrcode = sqlerrcode;
	strlcpy(shared->result.message, message, sizeof(shared->result.message));
	shared->is_pending = false;
	SpinLockRelease(&shared->mutex);
}
