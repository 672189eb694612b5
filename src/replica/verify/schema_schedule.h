/*
 * schema_schedule.h
 *	  The periodic comparison of definitions: starts the worker of schema_checker.h for one replicated
 *	  database after the other, and reports what it finds as the problem "definitions_differ".
 *
 * Process: the check worker, outside of a transaction.
 */
#ifndef QUORUM_SCHEMA_SCHEDULE_H
#define QUORUM_SCHEMA_SCHEDULE_H

/* Never waits. */
extern void schema_schedule_run(void);

#endif							/* QUORUM_SCHEMA_SCHEDULE_H */
