/*
 * table_uses.h
 *	  Who was last at each table, and who before him: what certification asks to spare the transactions of one node each other.
 *
 * PostgreSQL's own locks keep the transactions of one start of a node apart.  An entry that says so (CertifierEntry.user) can only lose against others:
 * nodes, starts, and entries that do not say so.  So of each table two indexes are remembered: of the last entry that used it, and of the last that was not by
 * the same user.
 *
 * The memory is TABLE_USES_SET places for each of TABLE_USES_SETS sets; in a full set the table that was used longest ago is forgotten, and raises the
 * *floor*: of a table that is not there nobody knows more than that it was not used behind the floor.  All of it follows from the log alone, so these numbers
 * are a part of the protocol.
 *
 * Pure: only C standard headers, no allocation.
 */
#ifndef QUORUM_TABLE_USES_H
#define QUORUM_TABLE_USES_H

#include <stdbool.h>
#include <stdint.h>

#ifndef TABLE_USES_SETS
#define TABLE_USES_SETS 2048			/* a power of two; tests use less */
#endif
#define TABLE_USES_SET 8
#define TABLE_USES_CAPACITY (TABLE_USES_SETS * TABLE_USES_SET)

typedef struct TableUse
{
	uint64_t	table;			/* its hash among the keys of entries */
	uint64_t	user;			/* of the last entry that used it; 0: one that nobody's locks speak for */
	uint64_t	last_index;		/* of that entry; 0: a free place */
	uint64_t	other_index;	/* of the last one that was not by that user */
} TableUse;

typedef struct TableUses
{
	bool		is_kept;		/* from some entry on, by a log format */
	uint64_t	floor;
	TableUse	uses[TABLE_USES_CAPACITY];
} TableUses;

/* From this entry on; does nothing the second time.  What was used before is not known. */
extern void table_uses_begin(TableUses *uses, uint64_t index);

/* An entry that takes effect uses the table.  Entries come in log order. */
extern void table_uses_note(TableUses *uses, uint64_t table, uint64_t user, uint64_t index);

/* For those who keep it elsewhere: all that have a last_index, put back in their order, make the same memory.  False: it can't hold such a use there. */
extern uint32_t table_uses_count(const TableUses *uses);
extern bool table_uses_restore(TableUses *uses, const TableUse *use);

/* Up to there, and not behind it, somebody else than the user (not 0) may have used the table. */
extern uint64_t table_uses_by_others(const TableUses *uses, uint64_t table, uint64_t user);

/* The last index at which the table may have been used at all. */
extern uint64_t table_uses_by_anybody(const TableUses *uses, uint64_t table);

#endif							/* QUORUM_TABLE_USES_H */
