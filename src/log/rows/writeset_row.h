/*
 * writeset_row.h
 *	  A row, and a row's key, as bytes of a write set.
 *
 * A row is: u16 column count (the table's live columns in attnum order), then per column u8 format and, unless NULL, u32 length and bytes.
 * Built-in types travel in their binary send/receive form; types whose binary form holds OIDs of user objects (enums, composites, arrays of them,
 * reg* types) and types without send/receive travel as text under fixed DateStyle, IntervalStyle, extra_float_digits and search_path.
 * A key is a row with only the primary key's columns, in index order; in a table without one, the whole row.
 *
 * The new row of an UPDATE may leave out columns that kept their value.  The replica takes them from
 * the row that it replaces, which is the origin's old row: certification rejects a transaction if
 * another has changed the row, or the table's definition, since it was read, and the changes of
 * one transaction are applied in the order in which they were made (capture/change_order.h).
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
	WRITESET_COLUMN_TEXT = 't'
} WriteSetColumnFormat;

/* Does the type's binary form mean something on this node only? */
extern bool writeset_type_travels_as_text(Oid type);

extern void writeset_put_row(StringInfo buffer, Relation relation, TupleTableSlot *slot);
/*
 * One that the log is to have: ERROR if other nodes may be unable to read it (object_names.h).  old_slot: the row that it replaces, or NULL.
 * Columns that are as in old_slot are left out, if the log format allows it.
 */
extern void writeset_put_new_row(StringInfo buffer, Relation relation, TupleTableSlot *slot, TupleTableSlot *old_slot);
extern void writeset_put_key(StringInfo buffer, Relation relation, TupleTableSlot *slot);

/* The key by which the other nodes are to find an updated or deleted row. */
extern void writeset_put_old_key(StringInfo buffer, Relation relation, TupleTableSlot *slot);

/* The callback runs before a new row or an old key is encoded with a name that can change. */
extern void writeset_set_name_callback(void (*callback) (void));

/*
 * What a row and its key count as where copies of a table are compared, this node's and another's: the hash of all their bytes but those of columns that name objects.  What is
 * allocated is left to the caller's memory context.
 */
extern RowHash writeset_hash_row(Relation relation, const char *bytes, uint32 length);
extern uint32 writeset_bucket(Relation relation, const char *key, uint32 length, uint32 bucket_count);

/*
 * In this process the rows that are read were agreed on: domains within arrays, rows and ranges check nothing.  Another node has checked them, perhaps against
 * other constraints.
 */
extern void writeset_trust_domains(void);

/* Into a virtual slot of the relation's row type: raises ERRCODE_DATATYPE_MISMATCH if the shape differs. */
extern void writeset_read_row(WriteSetReader *reader, Relation relation, TupleTableSlot *slot);
extern void writeset_read_key(WriteSetReader *reader, Relation relation, TupleTableSlot *slot);
extern void writeset_skip_row(WriteSetReader *reader);	/* its bytes are those between the cursor before and after */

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
