/*
 * ddl_run.h
 *	  Runs a replicated statement with the privileges of its role.
 *
 * Process: apply worker.
 */
#ifndef QUORUM_DDL_RUN_H
#define QUORUM_DDL_RUN_H

#include "postgres.h"

#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_record.h"

/* Runs a parsed statement as the current user. */
extern void ddl_run_parsed(RawStmt *statement, const char *text);

/*
 * Returns false if the statement failed and apply may continue without it: a REFRESH, a statement
 * on roles, or one on an index that this node lacks. Other failures raise an error.
 */
extern bool ddl_run_record(const DdlRecord *record, RawStmt *statement, DdlEffects *effects);

#endif							/* QUORUM_DDL_RUN_H */
