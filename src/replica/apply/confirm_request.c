/*
 * confirm_request.c
 *	  Serves the requests to confirm a transaction with DDL; see confirm_request.h.
 *
 * The writer repeats a request until it has the answer (transaction/commit/confirm.c), so a replica
 * only has to remember what it did about the latest transaction.
 *
 * Locks: none of its own.
 */
#include "postgres.h"

#include "ipc/open_requests.h"
#include "ipc/proposal_queue.h"
#include "replica/apply/confirm_request.h"
#include "replica/apply/dry_run.h"

/* The result of the latest dry run. */
static ConfirmAnswer last_answer;

bool
confirm_request_is_due(const LogItem *item, ConfirmRequest *request)
{
	return confirm_request_read(item, request) &&
		item->origin != QuorumShmem->identity.node_id && !QuorumShmem->identity.is_witness &&
		confirm_request_names(request, QuorumShmem->identity.node_id) &&
		open_requests_contain(item->origin, request->pieces.piece_group);
}

/* As a note, because the apply worker must not wait for a slot: those who hold one wait for it. */
void
confirm_send_answer(const ConfirmAnswer *answer)
{
	StringInfoData bytes;

	initStringInfo(&bytes);
	confirm_answer_encode(&bytes, answer);
	proposal_submit_note(bytes.data, bytes.len);
	pfree(bytes.data);
}

void
confirm_request_serve(const LogItem *item, const ConfirmRequest *request)
{
	if (last_answer.group != request->pieces.piece_group)
	{
		ConfirmAnswer answer;

		if (!dry_run(item, request, &answer))
			return;
		last_answer = answer;
	}
	confirm_send_answer(&last_answer);
}
