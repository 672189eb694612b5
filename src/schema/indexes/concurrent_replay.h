/*
 * concurrent_replay.h
 *	  Applies the steps of a CONCURRENTLY statement (concurrently.h), and copies their results to new nodes.
 *
 * A step is applied in one transaction, and waits for no other one.  It takes no lock that blocks the
 * readers of a table, except that a detached partition is locked as on the origin.
 *
 * Process: the workers that apply entries; for scripts, the backend that makes a dump.
 */
#ifndef QUORUM_CONCURRENT_REPLAY_H
#define QUORUM_CONCURRENT_REPLAY_H

#include "postgres.h"

#include "access/xact.h"

#include "schema/common/ddl_statement.h"

/*
 * Applies a step that changes an existing index, and stops the statement.  Otherwise prepares the
 * statement to be run as usual: concurrent_replay_utility() then takes it over.
 */
extern void concurrent_replay_step(DdlStatement *statement);

/*
 * What pg_dump leaves out: statements for indexes that are invalid or not built yet, and for pending
 * detaches.  An empty name stands for the database.  CONCURRENTLY in a script means the first step.
 */
extern char *concurrent_replay_script(const char *schema_name);

/* Should a new index of this table be built in the background, while apply goes on? */
extern bool ddl_index_is_for_builder(Oid relid, bool is_unique);

/* Called by hooks.c at the events of each transaction. */
extern void concurrent_replay_xact(XactEvent event);

#endif							/* QUORUM_CONCURRENT_REPLAY_H */
