/*
 * changed_settings.h
 *	  Undoes the SET statements of a mixed transaction whose COMMIT fails after PREPARE, which keeps them.
 *
 * The second transaction sets the former values again.  If it aborts, its changes of settings are committed,
 * and otherwise they are rolled back.  So only the former values pass the settings' checks once more.  The new
 * ones might fail them, since they can name a role that the prepared transaction has created.
 *
 * Process: that of mixed_commit.c.
 */
#ifndef QUORUM_CHANGED_SETTINGS_H
#define QUORUM_CHANGED_SETTINGS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Before PREPARE.  The list is in commit_memory(), and NIL if the transaction has run no SET. */
extern List *changed_settings_list(void);

/* At the start of the second transaction. */
extern void changed_settings_revert(const List *changed);

/* At its end.  Either way, its SET LOCAL ends too. */
extern void changed_settings_settle(bool stay_reverted);

#endif							/* QUORUM_CHANGED_SETTINGS_H */
