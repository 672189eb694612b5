/*
 * sequence_reserves.h
 *	  What this node's sessions know together about sequences: how far the log has reserved each
 *	  one, and which ones aborted transactions have used.  transaction/capture/effects/sequence_commit.c has
 *	  the rule.
 *
 * Both are caches of a fixed size.  Losing a reserve is safe: the next commit writes a new one.
 *
 * Process: any with access to shared memory.  Locks: spinlocks, one at a time.
 */
#ifndef QUORUM_SEQUENCE_RESERVES_H
#define QUORUM_SEQUENCE_RESERVES_H

#include "postgres.h"

#include "catalog/pg_sequence.h"
#include "nodes/pg_list.h"

#include "base/util/shared_area.h"

/* A reserve counts only while all of these are what they were when it was made. */
typedef struct ReserveKey
{
	Oid			database;		/* copies of a template have the same OIDs and files */
	Oid			sequence;
	Oid			file;			/* RESTART and TRUNCATE give the sequence a new one */
	int			scope;			/* SequenceScope: other nodes may not have had it before */
	uint64		term;			/* of the leader; 0 in multi-primary mode */
	uint64		generation;		/* sequence_reserves_generation() */
} ReserveKey;

typedef struct Reserve
{
	ReserveKey	key;
	int64		from;			/* where the sequence was when the reserve was made */
	int64		up_to;			/* the last value that it covers */
} Reserve;

extern const SharedArea sequence_reserves_area;

/* The size of a reserve that begins at that value, with as many of the extra steps as are allowed. */
extern int64 sequence_reserve_steps(const FormData_pg_sequence *definition, int64 value, int extra_steps);

/*
 * On a physical copy that is about to join, in a worker outside a transaction: moves each sequence of the
 * database past any reserve that the copy's source may have had.
 */
extern void sequence_reserves_skip(void);

/* Returns the reserve last published for this database's sequence; the caller compares its key. */
extern Reserve sequence_reserve_get(Oid sequence);
extern bool reserve_keys_equal(const ReserveKey *left, const ReserveKey *right);

/* Call once the entry with the reserve has committed.  Never fails. */
extern void sequence_reserve_publish(const Reserve *reserve, int64 increment);
extern void sequence_reserve_drop(Oid sequence);

/* Invalidates all reserves, including those that are being committed. */
extern void sequence_reserves_drop_all(void);
extern uint64 sequence_reserves_generation(void);

/* A relation, perhaps a sequence, that was used by a transaction that could not write to the log. */
typedef struct SequenceMark
{
	Oid			database;
	Oid			relid;
	bool		is_set;			/* the transaction called setval() */
} SequenceMark;

/* Never fails, so it can be called during an abort.  If there is no room, some mark is dropped. */
extern void sequence_mark(Oid relid, bool is_set);

/* Removes the marks of this database, and returns them as a list of SequenceMark. */
extern List *sequence_marks_take(void);

#endif							/* QUORUM_SEQUENCE_RESERVES_H */
