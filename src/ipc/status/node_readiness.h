/*
 * node_readiness.h
 *	  The one answer to "could this node take over?", from its status report.
 *
 * The views, failover_watch.c and the choice of a successor all ask here.  Whether the node is a
 * voter with tables, and whether its report is recent, is for the caller to know.
 *
 * Pure.  Process: any.
 */
#ifndef QUORUM_NODE_READINESS_H
#define QUORUM_NODE_READINESS_H

#include "postgres.h"

#include "ipc/status/node_report.h"

typedef struct NodeReadiness
{
	const char *obstacle;		/* completes "node n1 ..."; NULL if it could serve as the leader */
	int			rank;			/* among successors the lowest is preferred; 0: no problem */
} NodeReadiness;

extern NodeReadiness node_readiness(const NodeReport *report);

/* The rank that these problems alone give a node. */
extern int	problems_rank(const NodeProblems *problems);

/* The first problem that keeps the node from serving, or -1. */
extern int	problems_find_obstacle(const NodeProblems *problems);

/* The same, or else the first urgent problem. */
extern int	problems_find_trouble(const NodeProblems *problems);

#endif							/* QUORUM_NODE_READINESS_H */
