/*
 * serializable.h
 *	  Decides whether a SERIALIZABLE transaction is checked by PostgreSQL's own SSI alone, or has
 *	  its reads certified as well.  Process: client backend.
 */
#ifndef QUORUM_SERIALIZABLE_H
#define QUORUM_SERIALIZABLE_H

#include "postgres.h"

/* For log_order.c: is this a SERIALIZABLE transaction without its final snapshot, and must it request log order? */
extern bool serializable_snapshot_is_pending(void);
extern bool serializable_needs_request(void);

/* In each statement of a SERIALIZABLE transaction that has its final snapshot. */
extern void serializable_note_snapshot(void);

/* At every COMMIT.  Raises 40001 unless what the transaction has read is known to be safe. */
extern void serializable_check_reads(void);

/* Is this node the only writer, and would a SERIALIZABLE transaction that began now list no reads? */
extern bool serializable_uses_ssi_alone(void);

/* For a write set that lists LEADER_TERM_KEY with `base`, before its keys are encoded. */
extern void serializable_choose_keys(uint64 base);

/* The transaction is abandoned after it was proposed.  Call after writer_abandon_commit(). */
extern void serializable_note_abandoned(void);

#endif							/* QUORUM_SERIALIZABLE_H */
