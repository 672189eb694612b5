/*
 * existing_copy.h
 *	  The rows of a table that a node already has when another node marks a table of that name.
 *
 * Process: client backends and apply workers, inside a transaction.  The caller has locked the table
 * against writes.
 */
#ifndef QUORUM_EXISTING_COPY_H
#define QUORUM_EXISTING_COPY_H

#include "postgres.h"

#include "log/entries/marking.h"

/*
 * Returns the checksum of all rows, or with a bucket_count above 0 one for each bucket of keys.  Unlike
 * those of quorum.verify(), these cover every column.
 */
extern TableSum *existing_copy_sums(Oid relid, uint32 bucket_count);

/*
 * Apply: prepares a copy that has the right definition for the origin's rows.  Equal rows stay, and
 * others are set aside and deleted if may_overwrite.  Returns false, and changes nothing, if other
 * rows remain.  is_accepted: see REFERENCES_WERE_ACCEPTED.
 */
extern bool existing_copy_take_rows(Oid relid, const NewTable *table, bool may_overwrite, bool is_accepted);

/* Has the current marking found this table's rows to be here already?  The second call begins one. */
extern bool existing_copy_has_rows(uint64 table_id);
extern void existing_copies_forget(void);

/* Raises the error that stops apply at a copy with other rows. */
pg_noreturn extern void existing_copy_report(const NewTable *table);

/* For that error and that of referenced_rows_check(), the text for quorum.problems; otherwise NULL. */
extern const char *existing_copy_stops_apply(const ErrorData *error);

#endif							/* QUORUM_EXISTING_COPY_H */
