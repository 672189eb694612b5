/*
 * known_nodes.h
 *	  What this node knows of each member, itself included, for quorum.nodes: the newest report of each (node_report.h).
 *
 * Each worker sends its node's report to all others, several times a second, and whoever takes it answers with his own (consensus/reports.c).  A report that its maker can't give
 * somebody himself is passed on by the others.  So all who are connected somehow know the same.
 *
 * Process: the consensus worker, stream backends, and backends that show it.  Nobody waits for a worker: a node whose worker stands still says so.
 * Locks: an LWLock of its own, which may be taken while QuorumShmem->lock is held, and not the other way round.
 */
#ifndef QUORUM_KNOWN_NODES_H
#define QUORUM_KNOWN_NODES_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "ipc/node_report.h"

#define REPORT_INTERVAL_MS 200		/* of a small cluster; see reports.c */
#define REPORT_FRESH_MS 1200		/* an older one tells how the node was */

typedef struct KnownNode
{
	NodeReport	report;			/* node_id 0: nothing is known */
	int64		said_at;		/* monotonic_us() of this machine; a little later than it was really said */
	int			own_priority;	/* leader_priority, as the node itself has told this one on a link that it had to log in for; -1: it has not */

	uint64		overdue_index;	/* the last that known_nodes_await_applied() waited for in vain */

	/* for quorum.peers, since quorum.reset_stats() */
	uint64		round_trips;	/* of reports and answers, which wait for no slow disk */
	uint64		round_trips_us;
	uint64		journal_syncs_at_reset;
	uint64		journal_syncs_us_at_reset;
} KnownNode;

extern const SharedArea known_nodes_area;
extern void known_nodes_set_priority(int leader_priority);	/* quorum.leader_priority of this node */
extern void known_nodes_set_joining(bool is_joining);	/* this node; consensus/reports.c decides */
extern bool known_nodes_self_is_joining(void);
extern void known_nodes_forget(void);	/* this instance is in no cluster any more */

extern bool known_node_is_fresh(const KnownNode *node);

/*
 * Nothing new has been heard of that node for two seconds, while others were heard.  A hint without the lock, also for signal handlers.  Where nobody is heard it says no: then this node is
 * alone, and has no quorum either.
 */
extern bool known_node_is_lost(uint32 node_id);

/* False: it has told nothing.  Of others only. */
extern bool known_nodes_find(uint32 node_id, KnownNode *node);

/* Room for QUORUM_MAX_MEMBERS; returns how many there are.  This node is the first, if it is in a cluster. */
extern int	known_nodes_get(KnownNode *nodes);

/* The names of the other members with tables that last reported quorum.cluster_slots = off, or NULL. */
extern char *known_nodes_without_cluster_slots(void);

/* As quorum.status shows it; empty: nothing is wrong. */
extern void own_last_error(char *text, Size size);

/* ---- waiting for the others ---- */

/*
 * Waits until the other nodes have applied the log up to `index`, at most patience_ms.  It passes over
 * nodes that are down, and those still behind an index that was awaited in vain.  Raises no error.
 */
extern void known_nodes_await_applied(uint64 index, int patience_ms);

/* The highest index that a session waits for in that way; 0: none. */
extern uint64 known_nodes_awaited_index(void);

/* ---- statistics ---- */

extern void known_nodes_note_round_trip(uint32 node_id, int64 microseconds);
extern void known_nodes_reset_stats(void);

/* ---- exchange ---- */

/* A frame for that node: the report of this one, and those that it may not get otherwise.  Returns its length; 0: this instance is in no cluster. */
extern size_t known_nodes_write(uint32 to, uint8 *buffer, size_t capacity);

/* `is_login`: it came on a link that the sender has opened.  False: it is malformed. */
extern bool known_nodes_read(uint32 from, bool is_login, const uint8 *frame, size_t length);

#endif							/* QUORUM_KNOWN_NODES_H */
