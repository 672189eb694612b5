/*
 * self_check.h
 *	  Notices that this node cannot write, or admits no client; see self_check.c.
 */
#ifndef QUORUM_SELF_CHECK_H
#define QUORUM_SELF_CHECK_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea self_check_area;

/* The compactor calls this at least once a second.  It raises no error. */
extern void self_check_run(void);

/* Any process, for each message that it logs. */
extern void self_check_note_message(const ErrorData *error);

#endif							/* QUORUM_SELF_CHECK_H */
