/*
 * key_check.h
 *	  Refuses to change a row that its primary key does not identify.
 */
#ifndef QUORUM_KEY_CHECK_H
#define QUORUM_KEY_CHECK_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

/* For a row version that this transaction has updated or deleted.  Raises XX002. */
extern void key_check_old_row(Relation table, TupleTableSlot *row);

#endif							/* QUORUM_KEY_CHECK_H */
