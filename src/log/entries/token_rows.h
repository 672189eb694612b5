/*
 * token_rows.h
 *	  Keeps the outcomes of idempotency keys (quorum.token) in a replicated table, for days and in
 *	  any number.
 *
 * Certification remembers the newest keys (certifier.h), and so decides between concurrent
 * attempts.  The table has the earlier outcomes.  Together they miss none: an attempt checks the
 * table, and its entry is rejected if certification has forgotten a key since that check.
 *
 * The rows themselves are not in the log.  An entry states its key's owner, and each process that
 * applies it, including the original session, inserts the row.  So the row has the entry's index,
 * and is the same on all nodes.
 *
 * The table is used once a client has used a key or another service
 * (api/services/services_worker.h).  Until then only certification finds keys, and it keeps the newest
 * CERTIFIER_TOKEN_CAPACITY.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_TOKEN_ROWS_H
#define QUORUM_TOKEN_ROWS_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/entries/writeset.h"

typedef struct TokenRow
{
	uint64		log_index;
	uint64		owner;			/* hash of a role's name */
	bool		is_committed;	/* false if quorum.outcome() canceled the key */
} TokenRow;

/* Returns the table if keys are kept in it, or else InvalidOid. */
extern Oid	token_rows_relid(void);

/*
 * Looks up a key by its hash, among all entries applied so far.  Returns false if there is no row.
 */
extern bool token_rows_find(uint64 token, TokenRow *row);

/* Returns the index up to which the keys of entries may have been forgotten, or 0. */
extern uint64 token_rows_floor(void);

/*
 * The row of this reserved key holds the log index of the last deleted key, or the index after
 * which the table was in use.  The services worker writes it.
 */
#define TOKEN_ROW_OF_FLOOR 0

/* ---- log entries ---- */

/*
 * Appends a WRITESET_TOKEN_OWNER operation for the session user; it must be the first operation.
 * Returns the number of operations appended.
 */
extern uint32 token_rows_put_owner(StringInfo buffer);

/*
 * Inserts the row for the session's own transaction, if its entry has an owner.  Call once the
 * entry may commit.
 */
extern void token_rows_add_own(uint64 token, uint64 log_index);

/* Applies the body of a WRITESET_TOKEN_OWNER operation. */
extern void token_rows_apply(WriteSetReader *reader, uint64 log_index);

/* ---- ownership ---- */

/*
 * Does the key belong to a role other than the session user?  Returns false if that is unknown.
 * The entry need not be applied here yet.
 */
extern bool token_row_is_other(const TokenRow *row);
extern bool token_entry_is_other(uint64 log_index);

#endif							/* QUORUM_TOKEN_ROWS_H */
