/*
 * resync.h
 *	  Decides when a node that cannot apply an entry replaces its replicated data with a donor's, and
 *	  carries out quorum.resync().
 *
 * Process: apply worker, outside a transaction.
 */
#ifndef QUORUM_RESYNC_H
#define QUORUM_RESYNC_H

#include "postgres.h"

/*
 * The entry at `index` has failed, for the first time or again.  Publishes what will happen, or why
 * nothing will.  is_transient: the error concerns the host, such as a full disk, and not the entry.
 */
extern void resync_note_failure(uint64 index, const ErrorData *error, bool is_transient);

/* Apply has resumed. */
extern void resync_forget_failure(void);

/* Has a resync been requested, or did the last failure decide on one?  Cheap. */
extern bool resync_is_due(void);

/*
 * One attempt, with the result and the errors of snapshot_copy().  The caller reports success once the
 * node serves clients again.  After an error it aborts and calls resync_after_error(); `text` is the
 * error without any row values.
 */
extern bool resync_run(void);
extern void resync_report_success(void);
extern void resync_after_error(int sqlerrcode, const char *text);

/* The same for a node that lacks the log (snapshot_is_due()). */
extern bool resync_catch_up(void);
extern void resync_after_catch_up_error(int sqlerrcode, const char *text);

/* Has the operator said that local rows may keep referencing rows that the running attempt changes? */
extern bool resync_keeps_references(void);

/* For a node that lacks the log: true if it must not copy unasked.  quorum.status then says why. */
extern bool resync_waits_for_request(void);

/* Is a healthy donor in contact?  donor_id 0: any.  For any process. */
extern bool resync_has_donor(uint32 donor_id);

/* At the start of the apply worker. */
extern void resync_init(void);

#endif							/* QUORUM_RESYNC_H */
