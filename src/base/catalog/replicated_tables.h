/*
 * replicated_tables.h
 *	  Which tables are replicated: a cache of quorum.replicated_table in each process, and the changes of that table.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_REPLICATED_TABLES_H
#define QUORUM_REPLICATED_TABLES_H

#include "postgres.h"

/* Exclamation marks, so that they fire before the user's own triggers. */
#define CAPTURE_TRIGGER_NAME "!quorum_capture"
#define TRUNCATE_TRIGGER_NAME "!quorum_truncate"
#define COPY_TRIGGER_NAME "!quorum_copy"	/* of a copy that unreplicate() left: it takes no writes */

#define REPLICATED_TABLE_COPYING 'c'
#define REPLICATED_TABLE_ACTIVE 'a'

typedef struct ReplicatedTable
{
	uint64		table_id;
	Oid			relid;
	char		state;
	uint32		origin_node;
	bool		was_here;		/* it is being copied into a table that was here before, empty */
	uint64		quarantined_index;	/* of the check that found it to differ on this node; 0: it is fine (table_health.h) */
} ReplicatedTable;

/*
 * NULL if there is none.  The result is valid until the next call into this file or the next point where invalidations are
 * taken: copy what is to be kept.
 */
extern const ReplicatedTable *replicated_table_by_relid(Oid relid);
extern const ReplicatedTable *replicated_table_by_id(uint64 table_id);

/* Is it replicated by quorum.replicate(), and not with its schema? */
extern bool relation_is_marked(Oid relid);

/* Each of them, those that are being copied too. */
extern void replicated_tables_visit(void (*visitor) (Oid relid));

/* Is there any?  Sets no transaction snapshot, if there is none yet. */
extern bool replicated_tables_exist(void);

/*
 * For reads, which must also wait at a suspended table: the others may have resumed and changed it.  An
 * upgrade's session is exempt, since apply may be waiting for it.
 */
extern bool relation_is_shared(Oid relid);
extern bool shared_tables_exist(void);

/* From the cache.  suspended_tables.h has the rest. */
extern bool relation_is_suspended(Oid relid);
extern bool any_relation_is_suspended(void);

/* For the leftovers of REINDEX CONCURRENTLY, which would keep a suspended table from being resumed. */
extern bool relation_is_marked_or_suspended(Oid relid);
extern bool replicated_or_suspended_tables_exist(void);

/* Is the extension outdated (extension_version.h)?  Cheap enough for each query. */
extern bool replicated_tables_await_update(void);

/* Suspended tables that lack commits, because this node has learned of the suspension in a resync. */
extern bool stale_tables_exist(void);
extern bool relation_is_stale(Oid relid);

/* Is any of them quarantined on this node? */
extern bool replicated_tables_quarantined(void);

/* Does this transaction hold a lock of any mode on a replicated table, or on one that is being copied? */
extern bool replicated_table_is_locked_here(void);

/* A number for a table of this node, that no other has. */
extern uint64 replicated_table_draw_id(uint32 own_node_id);

/*
 * The changes, as the bootstrap superuser, within the caller's transaction; every process notices at its commit.
 * note_copying: the table exists here and its rows are being copied.
 * activate_locally: both triggers, state active.
 * set_activated_index: where the activation stands in the log, if that is known.
 * forget_locally: drops the triggers, the row and what was noted of checks; the table stays.  The caller holds a lock on the table but must not have it open.
 */
extern void replicated_table_note_copying(Oid relid, uint64 table_id, uint32 origin_node, bool was_here);
extern void replicated_table_activate_locally(Oid relid, uint64 table_id, int64 row_count);
extern void replicated_table_set_activated_index(uint64 table_id, uint64 log_index);
extern void replicated_table_forget_locally(uint64 table_id);

/* Steps of the above, for an adoption, which lists all tables at once. */
extern void replicated_table_create_triggers(Oid relid);
extern void replicated_table_drop_triggers(Oid relid);
extern void replicated_table_bury_invalid_indexes(Oid relid);

/*
 * A table that is not replicated any more, and goes on on another node: what is written to this copy would be lost when that is replicated anew.  end_copy makes it
 * an ordinary table.
 */
extern void replicated_table_leave_copy(Oid relid, const char *kind);	/* the trigger's argument */
extern void replicated_table_end_copy(Oid relid);

/* At the start of the server: triggers that an upgrade has lost, or that an earlier release made so that dumps contain them. */
extern void replicated_tables_mend_triggers(void);

/* After changing quorum.replicated_table or quorum.table_health by other means. */
extern void replicated_tables_invalidate(void);

#endif							/* QUORUM_REPLICATED_TABLES_H */
