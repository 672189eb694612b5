/*
 * sequence_order.h
 *	  In multi-primary mode, the values of a replicated sequence rise, and never repeat.
 *
 * Process: client backend.
 */
#ifndef QUORUM_SEQUENCE_ORDER_H
#define QUORUM_SEQUENCE_ORDER_H

#include "postgres.h"

#include "catalog/pg_sequence.h"
#include "nodes/plannodes.h"
#include "parser/parse_node.h"

/* Rule 2: does the plan name a replicated sequence, or insert into a replicated table with an identity? */
extern bool plan_uses_replicated_sequence(const PlannedStmt *plan);

/* After parse analysis: makes PL/pgSQL run an expression that names a replicated sequence as a query. */
extern void sequence_order_note_parsed(const ParseState *state, Query *query);

/* For a plan that may call nextval(): notes the sequences of no table, and what kind of table it writes. */
extern void sequence_order_note_targets(const PlannedStmt *plan);

/* At COMMIT, for a sequence of no table that the transaction has used.  Raises 0A000 if it may have fed a marked table. */
extern void sequence_order_check_unowned(const FormData_pg_sequence *definition);

/* Before any statement or call of nextval().  may_draw: the caller has a reason to expect a new value. */
extern void sequence_order_note_start(bool may_draw);

/* Rule 3, at COMMIT, for a sequence that the transaction has used.  Returns whether it needs a key. */
extern bool sequence_order_certify(const FormData_pg_sequence *definition, int64 position);

/* After COMMIT, and after an abort.  The transaction must still hold its locks. */
extern void sequence_order_commit(void);
extern void sequence_order_abort(void);

#endif							/* QUORUM_SEQUENCE_ORDER_H */
