/*
 * confirm_request.h
 *	  A replica's side of confirmation (log/entries/confirmation.h).
 *	  Processes: the apply worker and streaming workers.
 */
#ifndef QUORUM_CONFIRM_REQUEST_H
#define QUORUM_CONFIRM_REQUEST_H

#include "postgres.h"

#include "log/entries/confirmation.h"

/* Is the entry a request that names this node, and whose transaction is still undecided? */
extern bool confirm_request_is_due(const LogItem *item, ConfirmRequest *request);

/* Is this node asked, and may a streaming worker answer for it? */
extern bool confirm_request_is_for_streaming(const ConfirmRequest *request);

/* Must that worker be the apply worker's companion (ipc/apply/companion.h)? */
extern bool confirm_request_needs_companion(const ConfirmRequest *request);

/* The apply worker calls this outside of any transaction.  What fails in it becomes the answer. */
extern void confirm_request_serve(const LogItem *item, const ConfirmRequest *request);

/* The answer may be lost; the writer then repeats its request. */
extern void confirm_send_answer(const ConfirmAnswer *answer);

#endif							/* QUORUM_CONFIRM_REQUEST_H */
