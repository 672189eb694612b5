/*
 * rounds.h
 *	  How the apply worker has the entries of tagged databases applied (base/catalog/instance.h).
 *
 * Rows of different databases commute.  So the apply worker takes a stretch of the chosen log, the
 * round, and gives each tagged database all of its entries as one task (ipc/apply/database_tasks.h).
 * Then it applies those of the home database, moves the home position row past the round, and advances
 * the applied index.  An entry that may use shared catalogs is a round of its own.  Each database
 * decides for itself whether its share is worth parallel apply (parallel_apply.h).
 *
 * After a crash or an error the round is repeated, and each database skips what its own position
 * rows show.
 *
 * Process: the apply worker.
 */
#ifndef QUORUM_ROUNDS_H
#define QUORUM_ROUNDS_H

#include "postgres.h"

#include "ipc/apply/database_tasks.h"

/* Is there an entry of a tagged database at this index or later? */
extern bool rounds_are_needed(uint64 first_index);

/*
 * Has the tagged databases apply their entries of the round that begins at first_index and ends at
 * last_index at the latest.  Returns where it ends.  failed_index: where apply has stopped, or 0.
 */
extern uint64 round_apply(uint64 first_index, uint64 last_index, uint64 failed_index, bool may_be_parallel);

/* A streaming worker has committed this entry.  If that was in a tagged database, moves the home position. */
extern void round_note_streamed(const LogItem *item);

/* Like dry_run(), in the tagged database of the request. */
extern bool round_dry_run(uint32 tag, const LogItem *item, uint64 group, ConfirmAnswer *answer);

/*
 * In PG_CATCH: if one of these two has raised the error, returns it, and sets *last_index to the end
 * of the round.  Otherwise returns NULL.
 */
extern const TaskError *round_take_error(uint64 *last_index);

/* Returns InvalidOid if no database has the tag, or it is dropped.  Needs no transaction. */
extern Oid	round_find_database(uint32 tag);

/* database_task_run() for a copy of the instance, which goes on in this process afterwards. */
extern TaskOutcome rounds_run_copy_task(void);

/* Evicts an idle database worker now and then, while the index builder finds no slot. */
extern void rounds_yield_to_index_builder(void);

/*
 * At the server's start, before the applied index is set: finds out how far the databases are.
 * Returns NULL, or the name of a database that could not be asked.  The next call goes on with that.
 */
extern const char *rounds_survey(uint64 applied_index);

#endif							/* QUORUM_ROUNDS_H */
