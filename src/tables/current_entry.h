/*
 * current_entry.h
 *	  What the apply worker is at: the entry, the table, the row.  For its own messages, and for those who stand in its way.
 *	  Processes: apply worker, lock watcher.
 */
#ifndef QUORUM_CURRENT_ENTRY_H
#define QUORUM_CURRENT_ENTRY_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "base/util/shared_area.h"
#include "ipc/doomed.h"

extern const SharedArea current_entry_area;

/* ---- apply worker ---- */

extern void apply_note_entry(uint64 index, uint32 origin);	/* no table yet; index 0: no entry */
extern uint64 apply_noted_index(void);

/* The table, by name or as a relation that need not be locked yet; NULL: none.  Kept by value. */
extern void apply_note_table(const char *schema_name, const char *table_name);
extern void apply_note_relation(Oid relid);

/* How the keys of a table's rows are shown.  In the current memory context. */
typedef struct ShownKey ShownKey;
extern ShownKey *apply_make_shown_key(Relation relation, Oid primary_key);

/* The row whose lock may have to be waited for.  It must stay as it is until another is noted; NULL: none. */
extern void apply_note_row(const ShownKey *key, const TupleTableSlot *row);

extern void apply_add_error_context(void);	/* in an error's callback */
extern char *apply_describe_place(void);	/* "entry 7 of node 2, table a.b: "; "" if there is none */

/* Called by a signal handler while the worker waits for a lock. */
extern void apply_publish_place(void);

/* ---- lock watcher ---- */

/* Fills in what the apply worker needs the lock for, as far as it is known. */
extern void apply_describe_wanted_lock(DoomedTransaction *doomed);

#endif							/* QUORUM_CURRENT_ENTRY_H */
