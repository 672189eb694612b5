/*
 * table_set.h
 *	  A set of replicated tables that has a fixed size, and means the same on all nodes.
 *
 * Each table ID is hashed to one bit, so a table may seem to be a member although it was never added.
 * The hash is part of the wire format (ipc/status/node_report.h).
 */
#ifndef QUORUM_TABLE_SET_H
#define QUORUM_TABLE_SET_H

#include "postgres.h"

#define TABLE_SET_WORDS 16

/* All zeros is the empty set. */
typedef struct TableSet
{
	uint64		words[TABLE_SET_WORDS];
} TableSet;

/* Fibonacci hashing: the upper ten bits of the product. */
static inline int
table_set_bit(uint64 table_id)
{
	return (int) ((table_id * UINT64CONST(0x9E3779B97F4A7C15)) >> 54);
}

static inline void
table_set_add(TableSet *set, uint64 table_id)
{
	set->words[table_set_bit(table_id) / 64] |= UINT64CONST(1) << (table_set_bit(table_id) % 64);
}

static inline bool
table_set_may_contain(const TableSet *set, uint64 table_id)
{
	return (set->words[table_set_bit(table_id) / 64] >> (table_set_bit(table_id) % 64) & 1) != 0;
}

static inline bool
table_sets_overlap(const TableSet *one, const TableSet *other)
{
	for (int i = 0; i < TABLE_SET_WORDS; i++)
		if ((one->words[i] & other->words[i]) != 0)
			return true;
	return false;
}

#endif							/* QUORUM_TABLE_SET_H */
