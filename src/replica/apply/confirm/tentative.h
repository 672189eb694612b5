/*
 * tentative.h
 *	  Applying a transaction that is not decided yet, for a dry run or a streaming worker.
 */
#ifndef QUORUM_TENTATIVE_H
#define QUORUM_TENTATIVE_H

#include "postgres.h"

#include "log/entries/confirmation.h"
#include "log/entries/statement_end.h"

/* Call these inside the transaction: before its first change, and after its last one. */
extern void tentative_begin(void);
extern void tentative_check(void);

/* In place of key_actions_end_statement(). */
extern void tentative_end_statement(const StatementEnd *end);

/* After tentative_check(), or after an error. */
extern void tentative_end(void);

/* Must this change wait for the decision, because a rollback would not undo it? */
extern bool tentative_must_defer(const WriteSetReader *change);

/* Might another attempt succeed, as it does for some errors in ordinary apply? */
extern bool tentative_may_pass_on_retry(const ErrorData *error);

/* Fills in what the writer's client may learn of the error. */
extern void tentative_refuse(ConfirmAnswer *answer, const ErrorData *error);

#endif							/* QUORUM_TENTATIVE_H */
