/*
 * removed_keys.h
 *	  Notes in quorum.removed_key which keys apply deletes or changes, for each foreign key from a local
 *	  table to a marked one.  replica/health/key_actions.h acts on the notes.
 *
 * A note commits with its change, so a crash loses neither without the other.  Only the UPDATE and DELETE
 * of a transaction lead to an action.  TRUNCATE fires no action in PostgreSQL either, and nobody has asked
 * for the deletions of an overwrite or a resync, so these only start a search for orphans.
 *
 * Process: the workers that apply the log, inside a transaction.
 */
#ifndef QUORUM_REMOVED_KEYS_H
#define QUORUM_REMOVED_KEYS_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

/* InvalidOid if the extension is missing, or has yet to be updated to 1.5. */
extern Oid	removed_keys_table(void);

/* If so, the table's changes must be applied in the order of the log. */
extern bool removed_keys_are_noted(Relation table);

/* Call after the change.  new_row is NULL for a deletion. */
extern void removed_keys_note(Relation table, TupleTableSlot *old_row, TupleTableSlot *new_row);

/* Call after a table was emptied, or has received other rows. */
extern void removed_keys_note_table(Oid relid);

/* Does this function of the server implement an action of a foreign key? */
extern bool is_key_action(Oid function);

#endif							/* QUORUM_REMOVED_KEYS_H */
