/*
 * local_rows.h
 *	  Tables whose definition is replicated while each node has its own rows.
 *
 * quorum.keep_rows_local() and quorum.replicate_rows() run SECURITY LABEL, which is replicated like
 * any DDL and which pg_dump preserves.  The label makes schema_table_has_rows() false, so the table
 * loses its number and triggers, or gets them again, just as with SET UNLOGGED and SET LOGGED.
 *
 * Process: client backend and apply worker, inside a transaction.
 */
#ifndef QUORUM_LOCAL_ROWS_H
#define QUORUM_LOCAL_ROWS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "transaction/remote/peer_query.h"

/* Refuses a foreign key or inheritance between such a table and one whose rows are replicated. */
extern void local_rows_check_neighbors(void);

/*
 * The labels are sent beside a schema's script, because pg_dump omits those on tables of extensions.
 * The lists hold the schema and the name of each table in turn.  An empty schema_name means the
 * database.
 */
extern List *local_rows_list(const char *schema_name);
extern List *local_rows_ask(PeerConnection *peer, const char *schema_name);

/* Makes these the only such tables of a schema that is already noted as replicated. */
extern void local_rows_install(const char *schema_name, const List *names);

/* The OIDs of the tables that have such rows on this node. */
extern List *local_rows_nonempty_tables(void);

#endif							/* QUORUM_LOCAL_ROWS_H */
