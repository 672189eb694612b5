/*
 * verify.h
 *	  What quorum.verify(), quorum.repair() and quorum.diverging_keys() have in common.  Process: client backends.
 */
#ifndef QUORUM_VERIFY_H
#define QUORUM_VERIFY_H

#include "postgres.h"

#include "base/catalog/replicated_tables.h"
#include "base/catalog/table_checksum.h"
#include "base/node/shmem.h"
#include "base/util/wait.h"
#include "transaction/remote/column_check.h"

/* 55000 unless it is a replicated table whose copy is complete; 25001 in a transaction that cannot see what others commit meanwhile. */
extern ReplicatedTable verify_table(Oid relid);

/*
 * Has it checked on all nodes, and waits until all that can be reached have told their sums, or until the deadline.  Returns the
 * index and the results.
 */
extern uint64 verify_run(uint64 table_id, Deadline deadline, NodeCheck *checks, int *count);

/* Waits until this node has applied the log up to that index; 57014-like errors as usual, 55000 if it has stopped. */
extern void verify_await_index(uint64 index, Deadline deadline);

#endif							/* QUORUM_VERIFY_H */
