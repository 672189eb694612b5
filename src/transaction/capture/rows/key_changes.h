/*
 * key_changes.h
 *	  The keys of marked tables that a transaction adds and removes.  Local tables of other nodes may
 *	  reference them (src/tables/rows/README).  Process: client backend.
 */
#ifndef QUORUM_KEY_CHANGES_H
#define QUORUM_KEY_CHANGES_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "base/util/table_set.h"

/* The argument of a table's capture trigger after DISABLE TRIGGER ALL. */
#define KEYS_DISABLED_ARGUMENT "keys disabled"

/* Changes that a savepoint has rolled back still count. */
typedef struct KeyChanges
{
	TableSet	removed;
	TableSet	added;
} KeyChanges;

/*
 * Around each statement that may change rows.  `depth` is the number of those that it runs within, and
 * `captured_rows` counts the row operations of the write set.  The end goes into the write set.
 */
extern void key_changes_begin_statement(int depth, uint64 captured_rows);
extern void key_changes_end_statement(int depth, uint64 captured_rows);

/* After a row of the statement at that depth is captured.  An insertion has no old row, a deletion no new one. */
extern void key_changes_note_row(int depth, Relation table, TupleTableSlot *old_row, TupleTableSlot *new_row);

/* Call the first for each captured table of a TRUNCATE, and the second after the statement. */
extern void key_changes_note_truncation(Relation table);
extern void key_changes_end_truncation(void);

/* NULL if the transaction has changed no key. */
extern const KeyChanges *key_changes_get(void);

/* Has it removed keys without their actions?  Then the second makes those tables doubtful here, as apply does elsewhere. */
extern bool key_changes_have_quiet_removals(void);
extern void key_changes_note_doubts(void);

extern void key_changes_forget(void);

#endif							/* QUORUM_KEY_CHANGES_H */
