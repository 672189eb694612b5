/*
 * writeset_row.h
 *	  Encodes and decodes rows and their keys in a write set.
 *
 * A row is a u16 column count (the table's live columns, in attnum order), then for each column a
 * u8 format and, unless the column is NULL or omitted, a u32 length and the bytes.  Built-in types
 * use their binary send/receive form.  Types whose binary form holds OIDs of user objects (enums,
 * composites, arrays of them, reg* types), and types without send/receive, are sent as text with
 * fixed DateStyle, IntervalStyle, extra_float_digits and search_path.
 *
 * In the log, a value that is stored compressed may be sent as it is (compressed_value.h), unless it
 * is part of the primary key.  The functions whose bytes are hashed or compared never do that.
 *
 * A key is a row with only the primary key's columns, in index order.  In a table without a primary
 * key, it is the whole row.
 *
 * The new row of an UPDATE may leave out columns that kept their value.  The replica takes them from
 * the row that it replaces, which is the origin's old row: certification rejects a transaction if
 * another has changed the row, or the table's definition, since it was read, and the changes of
 * one transaction are applied in the order in which they were made (capture/rows/change_order.h).
 */
#ifndef QUORUM_WRITESET_ROW_H
#define QUORUM_WRITESET_ROW_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "lib/stringinfo.h"
#include "nodes/bitmapset.h"
#include "utils/relcache.h"

#include "base/catalog/table_checksum.h"
#include "log/entries/writeset.h"

typedef enum WriteSetColumnFormat
{
	WRITESET_COLUMN_NULL = 'n',
	WRITESET_COLUMN_SAME = 's', /* without length and bytes; only in the new row of an UPDATE */
	WRITESET_COLUMN_BINARY = 'b',
	WRITESET_COLUMN_COMPRESSED = 'z',
	WRITESET_COLUMN_TEXT = 't',
	WRITESET_COLUMN_STORED_XML = 'x'	/* if its output form differs */
} WriteSetColumnFormat;

/* Is the type's binary form meaningful only on this node? */
extern bool writeset_type_travels_as_text(Oid type);

extern void writeset_put_row(StringInfo buffer, Relation relation, TupleTableSlot *slot);
/*
 * Encodes a row for the log.  Raises an error if other nodes may be unable to read it
 * (object_names.h).  old_slot is the row that it replaces, or NULL.  Unchanged columns are omitted
 * if the log format allows that.
 */
extern void writeset_put_new_row(StringInfo buffer, Relation relation, TupleTableSlot *slot, TupleTableSlot *old_slot);
extern void writeset_put_key(StringInfo buffer, Relation relation, TupleTableSlot *slot);

/* The key by which the other nodes are to find an updated or deleted row. */
extern void writeset_put_old_key(StringInfo buffer, Relation relation, TupleTableSlot *slot);

/* Call when a query starts.  Returns the type whose new value is being read back, or InvalidOid. */
extern Oid	writeset_note_query(void);

/* The callback runs before a new row or an old key is encoded with a name that can change. */
extern void writeset_set_name_callback(void (*callback) (bool of_role));

/*
 * Hash a row, and assign a key to a bucket, for comparing two nodes' copies of a table.  Both skip
 * columns that name objects, and leave their allocations in the caller's memory context.
 */
extern RowHash writeset_hash_row(Relation relation, const char *bytes, uint32 length);
extern uint32 writeset_bucket(Relation relation, const char *key, uint32 length, uint32 bucket_count);

/* Compares two results of writeset_put_row(), including the columns that name objects. */
extern bool writeset_rows_are_equal(Relation relation, const StringInfoData *a, const StringInfoData *b);

/* If so, rows that differ in a declaration or a newline count as equal, and have the same hash. */
extern bool writeset_has_xml(Relation relation);

/*
 * Declares that this process reads only rows that the cluster has accepted, so domains within
 * arrays, rows and ranges are not checked.  The origin has checked them, possibly against different
 * constraints.
 */
extern void writeset_trust_domains(void);

/*
 * Decode into a virtual slot of the relation's row type.  They raise ERRCODE_DATATYPE_MISMATCH if
 * the columns differ.
 */
extern void writeset_read_row(WriteSetReader *reader, Relation relation, TupleTableSlot *slot);
extern void writeset_read_key(WriteSetReader *reader, Relation relation, TupleTableSlot *slot);
extern void writeset_skip_row(WriteSetReader *reader);	/* advances the cursor over exactly one row */

/*
 * The same for the new row of an UPDATE.  Returns the columns that it leaves out, numbered from 0.
 * They are NULL in the slot until writeset_complete_row() points them to the values in old_row.
 */
extern Bitmapset *writeset_read_updated_row(WriteSetReader *reader, Relation relation,
											TupleTableSlot *slot);
extern void writeset_complete_row(TupleTableSlot *row, const Bitmapset *unchanged,
								  TupleTableSlot *old_row);
extern void writeset_skip_updated_row(WriteSetReader *reader);

/*
 * Skips the body of an INSERT, UPDATE or DELETE without decoding a value.  Returns a hash of the
 * table and the bytes of the row's key.  *changes_key: an UPDATE gives the key other bytes.
 */
extern uint32 writeset_skip_change(WriteSetReader *reader, Relation relation,
								   WriteSetOperation operation, bool *changes_key);

#endif							/* QUORUM_WRITESET_ROW_H */
