/*
 * table_uses.h
 *	  Tracks the last two users of each table, so that certification need not check a node's
 *	  transactions against each other.
 *
 * PostgreSQL's locks isolate the transactions of one incarnation of a node, here called a user.  An
 * entry that declares its user (CertifierEntry.user) can conflict only with other nodes, other
 * incarnations, and entries that declare none.  So two indexes are kept for each table: that of the
 * last entry that used it, and that of the last entry from a different user.
 *
 * The cache has TABLE_USES_SETS sets of TABLE_USES_SET slots.  A full set evicts its least recently
 * used table, which raises the "floor".  All that is known about a table without a slot is that it
 * was not used after the floor.  All this follows from the log alone, so these sizes are part of
 * the protocol.
 *
 * Pure: only C standard headers, no allocation.
 */
#ifndef QUORUM_TABLE_USES_H
#define QUORUM_TABLE_USES_H

#include <stdbool.h>
#include <stdint.h>

#ifndef TABLE_USES_SETS
#define TABLE_USES_SETS 2048			/* a power of two; tests use fewer */
#endif
#define TABLE_USES_SET 8
#define TABLE_USES_CAPACITY (TABLE_USES_SETS * TABLE_USES_SET)

typedef struct TableUse
{
	uint64_t	table;			/* the table's hash, as in certified keys */
	uint64_t	user;			/* of the last entry that used it; 0 if that declared none */
	uint64_t	last_index;		/* of that entry; 0 if the slot is free */
	uint64_t	other_index;	/* of the last entry from a different user */
} TableUse;

typedef struct TableUses
{
	bool		is_kept;		/* tracking has begun, which depends on the log format */
	uint64_t	floor;
	TableUse	uses[TABLE_USES_CAPACITY];
} TableUses;

/* Starts tracking at this entry; earlier uses are unknown.  Later calls do nothing. */
extern void table_uses_begin(TableUses *uses, uint64_t index);

/* Records that an accepted entry uses the table.  Call in log order. */
extern void table_uses_note(TableUses *uses, uint64_t table, uint64_t user, uint64_t index);

/*
 * For saving and loading: restoring all uses that have a last_index, in array order, reproduces the
 * same state.  table_uses_restore() returns false if the use is invalid or does not fit.
 */
extern uint32_t table_uses_count(const TableUses *uses);
extern bool table_uses_restore(TableUses *uses, const TableUse *use);

/* Returns the highest index at which a user other than this one (not 0) may have used the table. */
extern uint64_t table_uses_by_others(const TableUses *uses, uint64_t table, uint64_t user);

/* The last index at which the table may have been used at all. */
extern uint64_t table_uses_by_anybody(const TableUses *uses, uint64_t table);

#endif							/* QUORUM_TABLE_USES_H */
