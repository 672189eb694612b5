/*
 * ddl_run.h
 *	  Runs a statement of another node with the rights of its role.  Process: apply worker.
 */
#ifndef QUORUM_DDL_RUN_H
#define QUORUM_DDL_RUN_H

#include "postgres.h"

#include "replica/schema/ddl_effects.h"
#include "replica/schema/ddl_record.h"

/* A parsed one, as the role that the process has now. */
extern void ddl_run_parsed(RawStmt *statement, const char *text);

/* False: it could not be done, and the log goes on without (the contents of a materialized view, a role that another database here needs). */
extern bool ddl_run_record(const DdlRecord *record, RawStmt *statement, DdlEffects *effects);

/* Might the same statement succeed later, as after a lock timeout or a full disk? */
extern bool ddl_error_is_transient(const ErrorData *error);

/* Should a new index of this table be built in the background, while apply goes on? */
extern bool ddl_index_is_for_builder(Oid relid, bool is_unique);

#endif							/* QUORUM_DDL_RUN_H */
