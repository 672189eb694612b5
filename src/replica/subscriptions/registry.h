/*
 * registry.h
 *	  The tables that record cluster subscriptions.
 *
 * An "id" is the key of quorum.subscription as text; a "subid" is an OID in this node's
 * pg_subscription.  Process: any in the quorum database, inside a transaction.
 */
#ifndef QUORUM_SUBSCRIPTION_REGISTRY_H
#define QUORUM_SUBSCRIPTION_REGISTRY_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/util/run_sql.h"

/* Values of current_term() that are no leader term. */
#define TERM_NONE INT64CONST(0)
#define TERM_MULTI_PRIMARY INT64CONST(-1)

/* The leader term in which this node takes writes now.  Needs no transaction. */
extern int64 current_term(void);

/* In multi-primary mode, waits until this node's rows are current.  A leader's always are. */
extern void registry_catch_up(void);

/* Runs SQL as a superuser on what this node has committed.  No password may be in its text. */
extern SqlResult registry_query(const char *format, ...) pg_attribute_printf(1, 2);

/* The extension is at 1.2 here. */
extern bool registry_is_installed(void);

/* The tables are replicated.  They may have come through the log while the extension is older. */
extern bool registry_is_replicated(void);

/* This node leads, and can turn its own subscriptions into cluster subscriptions. */
extern bool registry_can_adopt(void);

/* Replicates the tables, unless they are already. */
extern void registry_replicate(void);

/* ---- SQL fragments, on "s" of pg_subscription and "r" of quorum.subscription ---- */

#define IN_THIS_DATABASE \
	"s.subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())"

#define IS_COPY "(s.oid IN (SELECT subid FROM quorum.subscription_copy))"

/* Prepared transactions stay on their node, and the rows record a connection string, not a server. */
#define HAS_MOVABLE_OPTIONS "(s.subtwophasestate = 'd' AND s.subconninfo IS NOT NULL)"

/* For EXISTS: the tables or partitions that s writes, and that are replicated or not. */
#define TARGETS_OF_S \
	"SELECT FROM pg_subscription_rel AS sr," \
	" LATERAL (SELECT sr.srrelid UNION SELECT relid::oid FROM pg_partition_tree(sr.srrelid))" \
	"  AS t (relid) JOIN pg_class AS c ON c.oid = t.relid" \
	" WHERE sr.srsubid = s.oid AND c.relkind NOT IN ('p', 'S') AND c.oid"
#define REPLICATED_RELIDS "(SELECT relation::oid FROM quorum.replicated_table WHERE state = 'a')"
#define HAS_LOCAL_TABLE "EXISTS (" TARGETS_OF_S " NOT IN " REPLICATED_RELIDS ")"
#define HAS_REPLICATED_TABLE "EXISTS (" TARGETS_OF_S " IN " REPLICATED_RELIDS ")"

/*
 * Although s is not listed as a copy, it stands for a cluster subscription: it is from a physical
 * copy that is older than the adoption, from an adoption whose local commit was lost, or pg_upgrade
 * has given it a new OID.
 */
#define IS_DUPLICATE \
	"CASE WHEN NOT " IS_COPY " AND EXISTS (SELECT FROM quorum.subscription AS o WHERE" \
	"  (o.name = s.subname AND (s.subslotname IS NULL OR o.slot_name = s.subslotname))" \
	"  OR (o.conninfo = s.subconninfo AND o.slot_name = s.subslotname))" \
	" THEN NOT " HAS_LOCAL_TABLE " ELSE false END"

/* In quorum.subscription_progress: the row of the subscription itself, not of a table. */
#define IS_MAIN_PROGRESS "(schema_name, table_name) = ('', '')"

/* A condition: r is to run on this node. */
extern char *sql_runs_here(void);

/* Literals: this node's name, and the history of the log that it follows. */
extern char *sql_node_name(void);
extern char *sql_lineage(void);

/* ---- one subscription ---- */

typedef struct SubscriptionRole
{
	char	   *id;				/* of the cluster subscription that it is a copy of, or NULL */
	int64		term;			/* in which that copy was last found to be valid */
	bool		is_duplicate;	/* see IS_DUPLICATE */
} SubscriptionRole;

/* What an entry of pg_subscription is.  Also works if the extension is older. */
extern SubscriptionRole registry_role_of(Oid subid);

/* Do the definition and the states of the tables equal the rows? */
extern bool registry_matches(const char *id, Oid subid);

/* Whether this node's own subscription can become a cluster subscription. */
extern bool registry_is_adoptable(Oid subid);

/*
 * Whether its apply worker has the publisher's slot.  If not, the subscription may have come with a
 * physical copy of another node, and its progress and its list of tables may be outdated.
 */
extern bool registry_is_streaming(Oid subid);

/* The callers of these hold ACCESS EXCLUSIVE on the subscription. */
extern void registry_adopt(Oid subid);
extern void registry_record_definition(const char *id, Oid subid);

/* The states of its sequences, which REFRESH SEQUENCES and the sequence sync worker change. */
extern void registry_record_sequences(const char *id, Oid subid);

/* Both return the names of table sync slots that nobody else is going to drop. */
extern List *registry_record_tables(const char *id, Oid subid);
extern List *registry_forget(const char *id, Oid subid);

/* Deletes the progress of dropped tables, for the subscriptions that meet the condition. */
extern void registry_forget_dropped_tables(const char *condition);

#endif							/* QUORUM_SUBSCRIPTION_REGISTRY_H */
