/*
 * pending_detach.h
 *	  Refuses changes to a partitioned table that would skip a partition which is pending detach.
 *
 * PostgreSQL allows them, but leaves a partition that does not match its parent.  pg_dump then prints an
 * ATTACH that fails, or leaves out a column or a constraint, even after the detach.  No node could join.
 *
 * Process: the client backend that ran the statement.
 */
#ifndef QUORUM_PENDING_DETACH_H
#define QUORUM_PENDING_DETACH_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

extern void pending_detach_check(DdlStatement *statement);

#endif							/* QUORUM_PENDING_DETACH_H */
