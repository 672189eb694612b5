/*
 * keeper.h
 *	  The process that looks after the coordination services of one node: "quorum keeper".
 *
 * It is started when somebody uses the services, and ends when nobody has for a while, so a cluster that does not use them has neither the process nor the tables'
 * traffic.  What it does:
 *	 - With the first use in the cluster it replicates the services' tables.
 *	 - It keeps the locks of this node's sessions (ttl NULL), and frees those of sessions that have ended.  If it can't keep them for want of a quorum, it ends the sessions before
 *	   others take the locks to be free.
 *	 - It deletes what has run out.
 *
 * It also runs while a session listens for locks, and reports those that expire (expiry.c).  That
 * alone is no use of the services: it creates no tables and writes nothing.
 */
#ifndef QUORUM_KEEPER_H
#define QUORUM_KEEPER_H

#include "postgres.h"

#include "base/util/compat.h"
#include "base/util/shared_area.h"

#define KEEPER_LIFE_MS 5000		/* so long locks of sessions outlive the last word of their node */

extern const SharedArea keeper_area;

extern PGDLLEXPORT void quorum_keeper_main(Datum argument);

/* Starts the worker unless it runs; false if max_worker_processes leaves no room for it. */
extern bool keeper_start(void);

/* False if the worker does not run. */
extern bool keeper_wake(void);

/* Returns once the tables are replicated here; 55000 or 53000 says why they are not. */
extern void services_require_ready(void);

/* For who does not need them at once: that they be made, and looked after. */
extern void services_note_use(void);

/* This session is about to take a lock for as long as it lives: returns once somebody looks after it. */
extern void keeper_watch_session(void);

/* It has taken it. */
extern void keeper_note_lock(void);

#endif							/* QUORUM_KEEPER_H */
