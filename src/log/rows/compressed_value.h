/*
 * compressed_value.h
 *	  Replicates a value as PostgreSQL has compressed it, so that replicas need not compress it again.
 *
 * The bytes are u8 method ('p' for pglz, 'l' for lz4), u32 plain length, and the compressed data.
 * Any node can read them, whatever its major version and whether or not its server has lz4.  So the
 * writer need not know the members, nor those that will read the entry later.
 */
#ifndef QUORUM_COMPRESSED_VALUE_H
#define QUORUM_COMPRESSED_VALUE_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "lib/stringinfo.h"

/*
 * True for jsonb (stored_jsonb.h), and for the built-in types whose stored bytes are also their
 * binary form.
 */
extern bool type_may_be_compressed(Oid type);

/*
 * A lower bound of the row's encoded size, from the TOAST pointers of those types.  Fetches nothing.
 * old_row is the row that it replaces, or NULL.
 */
extern uint64 toasted_bytes_to_send(TupleTableSlot *row, TupleTableSlot *old_row);

/* Returns a palloc'd copy of the value, still compressed, or NULL if it is not stored compressed. */
extern struct varlena *compressed_value_fetch(Datum value);

/* Appends a u32 length and the bytes. */
extern void compressed_value_put(StringInfo buffer, const struct varlena *compressed);

/* Returns a palloc'd plain value, with a spare byte after it. */
extern struct varlena *compressed_value_expand(struct varlena *compressed);

/*
 * Returns the plain value in the same way, or raises an error if the bytes do not decompress.  The
 * caller must still check that it is a value of its type.  *compressed is the same value as it is to
 * be stored, or NULL if this server lacks the method.
 */
extern struct varlena *compressed_value_read(const char *bytes, uint32 length,
											 struct varlena **compressed);

#endif							/* QUORUM_COMPRESSED_VALUE_H */
