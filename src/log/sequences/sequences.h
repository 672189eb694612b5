/*
 * sequences.h
 *	  Sequences that feed columns of replicated tables: carried along, so that another node's nextval() starts after them.
 *
 * Process: client backend (writer), apply worker (reader), inside a transaction.
 */
#ifndef QUORUM_SEQUENCES_H
#define QUORUM_SEQUENCES_H

#include "postgres.h"

#include "catalog/pg_sequence.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

#include "log/entries/writeset.h"
#include "log/sequences/sequence_place.h"

/* Whose business a sequence is. */
typedef enum SequenceScope
{
	SEQUENCE_LOCAL,				/* temporary, or created with quorum.ddl = 'local' */
	SEQUENCE_OF_LOCAL_TABLE,	/* it belongs to, or feeds only, tables that are not replicated */
	SEQUENCE_UNDECLARED,		/* it feeds no table and is in no replicated schema */
	SEQUENCE_REPLICATED			/* it feeds a replicated table or is in a replicated schema */
} SequenceScope;

typedef struct SequenceMove
{
	SequencePlace to;
	bool		is_exact;		/* backward too; otherwise a sequence that is further stays */
	bool		is_multi_primary;	/* the receiving node keeps to its own values */
} SequenceMove;

/* These two read only the catalogs, and lock no table.  InvalidOid: it feeds no replicated table. */
extern SequenceScope sequence_scope(Oid sequence);
extern Oid	sequence_fed_table(Oid sequence);

/* False: it has been dropped. */
extern bool sequence_definition(Oid sequence, FormData_pg_sequence *definition);

/* The sequences that this transaction has drawn from, set, altered or inspected, in OID order. */
extern List *sequences_locked_here(void);

/* Has it run ALTER SEQUENCE or TRUNCATE ... RESTART IDENTITY on this one, or created it? */
extern bool sequence_is_altered_here(Oid sequence);

/*
 * Appends an operation WRITESET_SEQUENCE for each sequence of the table that has been used; returns how many.  has_all_rows: other nodes' numbers are among them, too.
 * Never waits for a lock.  sequences_carried() lists the sequences that it considers.
 */
extern uint32 sequences_put(StringInfo buffer, uint64 table_id, Oid relid, bool has_all_rows, bool with_cycling);
extern List *sequences_carried(Oid relid, bool with_cycling);

/* Such an operation for a sequence that was set or altered.  Rows may have all numbers up to there, so other nodes go on behind it. */
extern void sequence_tell_moved(Oid sequence, void (*tell) (const char *operation, Size length));

/* The same for a copy of the table: u16 column and u64 value each. */
extern uint32 sequences_put_values(StringInfo buffer, Oid relid);

/* Moves the sequence of that column (live columns in order, from 0) past the value, if there is one and it is not there yet. */
extern void sequence_advance(Oid relid, uint16 column, int64 value);

/* Moves the table's ascending sequences past the values in their integer columns.  Reads the table. */
extern void sequences_advance_past_rows(Oid relid);

/*
 * Give the sequences of a table that is no longer replicated the same positions on all nodes.  The bytes are u16
 * count, and for each sequence u16 column, u64 value and u8 is_called.  A rollback undoes the second function.
 */
extern void sequences_put_places(StringInfo buffer, Oid relid);
extern void sequences_restart_at_places(WriteSetReader *reader, Oid relid);

/* Applies another node's move, within the sequence's bounds here. */
extern void sequence_move(Oid sequence, const SequenceMove *move);

extern bool sequence_is_at_or_past(int64 value, int64 goal, int64 increment);

/* Oids, palloc'd. */
extern List *sequences_of_table(Oid relid);

#endif							/* QUORUM_SEQUENCES_H */
