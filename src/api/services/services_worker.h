/*
 * services_worker.h
 *	  The services worker ("quorum keeper"), which maintains the coordination services of one node.
 *
 * The worker starts when the services are used and exits after they have been idle for a while, so
 * a cluster that does not use them has neither the process nor its log traffic.
 * The worker does the following:
 *	 - On the first use in the cluster, it replicates the services' tables.
 *	 - It renews the locks of this node's sessions (ttl NULL), and releases those of sessions that
 *	   have exited.  If it cannot renew them for lack of a quorum, it terminates the sessions before
 *	   other nodes consider the locks expired.
 *	 - It deletes expired rows.
 *
 * It also runs while a session listens for locks, and reports those that expire (expiry.c).  That
 * alone is no use of the services: it creates no tables and writes nothing.
 */
#ifndef QUORUM_SERVICES_WORKER_H
#define QUORUM_SERVICES_WORKER_H

#include "postgres.h"

#include "base/util/compat.h"
#include "base/util/shared_area.h"

#define SESSION_LOCK_TTL_MS 5000	/* session locks expire this long after their last renewal */

extern const SharedArea services_worker_area;

extern PGDLLEXPORT void quorum_keeper_main(Datum argument);

/* Starts the worker unless it runs; false if max_worker_processes leaves no room for it. */
extern bool services_worker_start(void);

/* False if the worker does not run. */
extern bool services_worker_wake(void);

/* Waits until the tables are replicated on this node, or raises SQLSTATE 55000 or 53000. */
extern void services_require_ready(void);

/*
 * For a new member: the same, if it has messages, keys or reservations from a dump or an earlier cluster.
 * Otherwise the other nodes would not see them until a client first writes.
 */
extern void services_share_existing_rows(void);

/* Has the worker create and maintain the tables, without waiting for them. */
extern void services_note_use(void);

/* Call before taking a session lock.  Returns once the worker is renewing this node's locks. */
extern void services_worker_watch_session(void);

/* Call after taking a session lock. */
extern void services_worker_note_lock(void);

#endif							/* QUORUM_SERVICES_WORKER_H */
