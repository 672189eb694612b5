/*
 * complete.h
 *	  In a replicated database, a transaction has replicated all that it wrote, or cannot commit.
 *
 * Process: any that commits in the database, except those that apply the log.
 */
#ifndef QUORUM_COMPLETE_H
#define QUORUM_COMPLETE_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "transaction/capture/checks/catalog_rows.h"

/* Before COMMIT and PREPARE, after everything that captures or explains rows at that time. */
extern void complete_check(void);

/*
 * Reports "cannot replicate <what>" in a replicated database.  That is an error if the database's
 * capture is complete.  Otherwise it is a warning, which is counted, and the function returns.
 * detail may be NULL.
 */
extern void report_left_behind(const char *what, const char *detail, const char *hint);

/* The number of such warnings since this server started. */
extern uint64 complete_warning_count(void);
extern void complete_count_warning(void);

extern const SharedArea complete_area;

#endif							/* QUORUM_COMPLETE_H */
