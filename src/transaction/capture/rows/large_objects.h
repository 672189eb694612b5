/*
 * large_objects.h
 *	  Captures changes of large objects, if database_capture_is_complete().
 *
 * Process: client backend, unless stated otherwise.
 */
#ifndef QUORUM_LARGE_OBJECTS_H
#define QUORUM_LARGE_OBJECTS_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/pg_list.h"

#include "base/util/hook_call.h"

/* For hooks.c. */
extern void large_objects_utility(UtilityCall *call);
extern void large_objects_note_access(ObjectAccessType access, Oid class_id, Oid object_id);
extern void large_objects_note_function(Oid function);

/* First at COMMIT and PREPARE: adds the transaction's changes to the write set. */
extern void large_objects_capture(void);

/*
 * When capture becomes complete: the other nodes replace their objects with all of this node's.
 * Returns their number.  The caller holds replicated_schemas_lock(ShareRowExclusiveLock), and the
 * write set has the roles already.
 */
extern uint64 large_objects_capture_all(void);

/* The OIDs in a GRANT, REVOKE, COMMENT, SECURITY LABEL or ALTER ... OWNER on large objects. */
extern List *large_objects_named_in(Node *statement);

/* Does the function look up an object or a free OID, rather than use an open descriptor? */
extern bool large_objects_function_looks_up(Oid function);

/* Apply worker: until its transaction ends, no session commits unreplicated large objects. */
extern void large_objects_block_local_commits(void);

/* Called by hooks.c at the events of each transaction. */
extern void large_objects_xact(XactEvent event);
extern void large_objects_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_LARGE_OBJECTS_H */
