/*
 * apply_internal.h
 *	  Between the files of the apply worker.
 */
#ifndef QUORUM_APPLY_INTERNAL_H
#define QUORUM_APPLY_INTERNAL_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/itemptr.h"
#include "utils/relcache.h"

#include "log/entries/writeset.h"
#include "tables/current_entry.h"

/* Set by the apply worker.  Did the previous attempt at this entry fail because the name of a new object was taken? */
extern bool apply_name_was_taken;

/* The transaction is not decided yet, so a failure is an error and never skipped (replica/apply/confirm/tentative.h). */
extern bool apply_is_tentative;

/* ---- row_apply.c: inside the worker's transaction, with an active snapshot ---- */

/* INSERT, UPDATE or DELETE, whose body is read from the reader. */
extern void row_apply_change(WriteSetReader *reader, WriteSetOperation operation, uint64 table_id);

/* How far a sequence of the table is elsewhere. */
extern void row_apply_sequence(WriteSetReader *reader, uint64 table_id);

/* The rows of TABLE_ROWS. */
extern void row_apply_copied_rows(WriteSetReader *reader, uint64 table_id);

/* The same for a materialized view, which the caller has locked, with options of table_tuple_insert(). */
extern void row_apply_view_rows(WriteSetReader *reader, Oid relid, int options);

/* Locks it and keeps it open. */
extern Relation row_apply_open_table(uint64 table_id);

/* Repair: the row at that place goes, whatever it is; a row comes in, as writeset_put_row() made it. */
extern void row_apply_delete_at(uint64 table_id, ItemPointer tid);
extern void row_apply_put_row(uint64 table_id, const char *bytes, uint32 length);

/* Closes the tables that this transaction has open: before its commit, and before DDL. */
extern void row_apply_close_tables(void);

/*
 * row_apply_change() may hold inserted rows back.  This stores them, and needs an active snapshot.
 * Call it at the end of an entry, so that an error or a lock wait is attributed to that entry.
 */
extern void row_apply_flush(void);

/* After an abort, which has closed them. */
extern void row_apply_forget_tables(void);

/* Rows changed since the last call. */
extern uint64 row_apply_take_count(void);

/* ---- table_apply.c ---- */

/* A control operation; is_origin: this node proposed the entry. */
extern void table_apply_operation(WriteSetReader *reader, WriteSetOperation operation, uint64 table_id, uint64 log_index,
								  bool is_origin, uint32 origin_node);

/* For a copy of all tables (resync/): begins as if the log did, with a relation of that name, whose Oid is returned. */
extern Oid	table_apply_create(uint64 table_id, char *schema_name, char *table_name, char *definition, uint32 origin_node,
							   List **unfinished);

/*
 * Tables may refer to each other, so those that the call above has put on the list lack their foreign
 * keys, policies and privileges.  This adds them; call it in the same transaction, when all exist.
 */
extern void table_apply_finish(const List *unfinished);
extern void table_apply_forget(uint64 table_id, bool leaves_copy);	/* one that takes no writes.  Nothing happens if it is not known */

/* Empties the table as TRUNCATE does, but on this node alone, whatever refers to the table, and without reading it.  Locks it ACCESS EXCLUSIVE. */
extern void table_apply_renew(Oid relid);

/* Empties it as DELETE does, without triggers.  The caller keeps other writers out. */
extern void table_apply_delete_rows(Relation relation);

/* ---- own_indexes.c ---- */

/* Builds the indexes anew after rows were copied; a node's own one that cannot be built is given up.  with_toast: also those of the table's long values. */
extern void own_indexes_rebuild(Oid relid, bool with_toast);

/* A new one, which was not built because that fails here, for this reason.  False: the others rely on it, so it can't be given up. */
extern bool own_indexes_invalidate_new(Oid index, const char *reason);

/* A new one, which is to be built beside the log (index_builder.h) after the commit.  False: it can't be, since it is unique and calls functions of users. */
extern bool own_indexes_leave_to_builder(Oid index);

/* All such indexes of a table and its partitions. */
extern List *own_indexes_unbuilt(Oid relid);

/* What follows needs it: builds it in this transaction, unless that has been done meanwhile. */
extern void own_indexes_finish(Oid index);

/* ---- index_builder.c ---- */
extern void index_builder_want(void);	/* after this transaction */

#endif							/* QUORUM_APPLY_INTERNAL_H */
