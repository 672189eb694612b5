/*
 * ddl_run.h
 *	  Runs a statement of another node with the rights of its role.  Process: apply worker.
 */
#ifndef QUORUM_DDL_RUN_H
#define QUORUM_DDL_RUN_H

#include "postgres.h"

#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_record.h"

/* A parsed one, as the role that the process has now. */
extern void ddl_run_parsed(RawStmt *statement, const char *text);

/* False: it could not be done, and the log goes on without (the contents of a materialized view, a role that another database here needs). */
extern bool ddl_run_record(const DdlRecord *record, RawStmt *statement, DdlEffects *effects);

#endif							/* QUORUM_DDL_RUN_H */
