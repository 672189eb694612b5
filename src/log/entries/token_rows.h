/*
 * token_rows.h
 *	  What became of the tokens that clients chose (quorum.token), as rows of a replicated table: for days, however many there are.
 *
 * Certification finds a token that is among the newest (certifier.h), and so decides between attempts that are under way at the same time.  The table knows what
 * was decided before.  Together they miss none: an attempt looks into the table, and the log rejects it if certification has forgotten a token since it looked.
 *
 * No row travels.  An entry says whose its token is, and whoever performs it, its own session too, adds the row: so the row has the entry's index, and is the same on all nodes.
 *
 * The table is there from log format 3 on, once somebody has used a token, or another service (api/services/keeper.h).  Until then tokens are found by certification alone,
 * which keeps the newest CERTIFIER_TOKEN_CAPACITY.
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
	bool		is_committed;	/* false: quorum.outcome() gave it up */
} TokenRow;

/* The table, if tokens are kept there; else InvalidOid. */
extern Oid	token_rows_relid(void);

/* By the hash of the token.  Sees all that is applied here when it is called.  False: there is none. */
extern bool token_rows_find(uint64 token, TokenRow *row);

/* Tokens of entries up to here may be forgotten; 0: none is. */
extern uint64 token_rows_floor(void);

/*
 * The log index of the last token that was deleted, or behind which the table was there, stands in the row of this token, which no client has.  The keeper writes it.
 */
#define TOKEN_ROW_OF_FLOOR 0

/* ---- what an entry says ---- */

/* Appends an operation WRITESET_TOKEN_OWNER, before all others, for this session's role; returns how many. */
extern uint32 token_rows_put_owner(StringInfo buffer);

/* With the turn for that index: the row of the session's own transaction, if its entry has an owner. */
extern void token_rows_add_own(uint64 token, uint64 log_index);

/* The body of the operation, of an entry that this node performs. */
extern void token_rows_apply(WriteSetReader *reader, uint64 log_index);

/* ---- whose token it is ---- */

/* Is it another role's than this session's?  False if that is not known.  Of an entry that need not be applied here. */
extern bool token_row_is_other(const TokenRow *row);
extern bool token_entry_is_other(uint64 log_index);

#endif							/* QUORUM_TOKEN_ROWS_H */
