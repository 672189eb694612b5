/*
 * foreign_key_checks.h
 *	  Foreign key checks that bypass the executor.
 *
 * From PostgreSQL 19 on, the server usually checks a new reference by searching the referenced table's
 * index itself.  That is a read and a row lock like those of SELECT ... FOR KEY SHARE, and needs what
 * the executor hooks do for that query: the quarantine check, the read barrier, and certification.
 *
 * Process: any that fires triggers.
 */
#ifndef QUORUM_FOREIGN_KEY_CHECKS_H
#define QUORUM_FOREIGN_KEY_CHECKS_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/parsenodes.h"

/* The server has opened the referenced table and pushed a snapshot, and is about to search. */
extern void foreign_key_check_begin(RangeTblEntry *referenced);

extern void foreign_key_checks_xact(XactEvent event);
extern void foreign_key_checks_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_FOREIGN_KEY_CHECKS_H */
