/*
 * local_writes.h
 *	  Decides whether a transaction has local changes: durable ones that its log entry could not bring
 *	  back.  Together with a write set they make it a mixed transaction.
 *
 * These count: rows of permanent tables that are not replicated, and DDL that is not replicated.  In a
 * database with marked tables, large objects, other direct changes of catalogs and logical messages count
 * too.  Temporary objects, the rows of unlogged tables, statistics and our own tables do not.
 */
#ifndef QUORUM_LOCAL_WRITES_H
#define QUORUM_LOCAL_WRITES_H

#include "postgres.h"

#include "base/util/hook_call.h"

extern bool transaction_has_local_changes(void);

/* Before the steps of PRE_COMMIT, which may still add to the write set. */
extern bool transaction_may_be_mixed(void);

/* For a statement that is logged without a part of what it does here. */
extern void local_writes_note_ddl(void);

extern void local_writes_utility(UtilityCall *call);
extern void local_writes_note_access(ObjectAccessType access, Oid class_id, Oid object_id);
extern void local_writes_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_LOCAL_WRITES_H */
