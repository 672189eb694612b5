/*
 * current_entry.h
 *	  Tracks the entry, table and row that the apply worker is processing, for its own messages and
 *	  for those of the transactions that block it.  Runs in the apply worker and the lock watcher.
 */
#ifndef QUORUM_CURRENT_ENTRY_H
#define QUORUM_CURRENT_ENTRY_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "base/util/shared_area.h"
#include "ipc/proposals/abort_marks.h"

extern const SharedArea current_entry_area;

/* ---- apply worker ---- */

extern void apply_note_entry(uint64 index, uint32 origin);	/* no table yet; index 0: no entry */
extern uint64 apply_noted_index(void);
extern uint32 apply_noted_origin(void);

/* Record the table by name (NULL for none), or by OID without needing a lock.  Names are copied. */
extern void apply_note_table(const char *schema_name, const char *table_name);
extern void apply_note_relation(Oid relid);

/* Describes how to show a table's keys.  Allocated in the current memory context. */
typedef struct ShownKey ShownKey;
extern ShownKey *apply_make_shown_key(Relation relation, Oid primary_key);

/* Records the row that may cause a lock wait, or NULL.  It must not change until the next call. */
extern void apply_note_row(const ShownKey *key, const TupleTableSlot *row);

extern void apply_add_error_context(void);	/* in an error's callback */
extern char *apply_describe_place(void);	/* "entry 7 of node 2, table a.b: "; "" if there is none */

/* Called by a signal handler while the worker waits for a lock. */
extern void apply_publish_place(void);

/* ---- lock watcher ---- */

/* Fills in what the apply worker needs the lock for, as far as it is known. */
extern void apply_describe_wanted_lock(AbortMark *mark);

#endif							/* QUORUM_CURRENT_ENTRY_H */
