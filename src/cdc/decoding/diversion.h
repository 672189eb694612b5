/*
 * diversion.h
 *	  Sends the consumer of a cluster slot to its next host if this node cannot serve it.
 */
#ifndef QUORUM_DIVERSION_H
#define QUORUM_DIVERSION_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea diversion_area;

/* Raises an error if this node can serve no cluster slot now. */
extern void diversion_check_node(void);

/* The same, and waits until this node has applied all that the cluster has acknowledged so far. */
extern void diversion_await_cluster(void);

/* On this major version of the server. */
extern bool cluster_slots_are_supported(void);

/* This walsender has failed to stream MyReplicationSlot.  Raises no error. */
extern void diversion_remember(void);

/* Before the client is told that it is authenticated.  May end the session with 57P03. */
extern void diversion_check_login(void);

#endif							/* QUORUM_DIVERSION_H */
