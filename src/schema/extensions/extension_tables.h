/*
 * extension_tables.h
 *	  Tables of extensions are replicated like others, if the database's capture is complete.
 *
 * An extension's script runs on each node, and may compute other rows there.  So afterwards the
 * origin's rows replace those of every table that the script created, altered or wrote.
 */
#ifndef QUORUM_EXTENSION_TABLES_H
#define QUORUM_EXTENSION_TABLES_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/relcache.h"

#include "schema/common/ddl_effects.h"

/*
 * On the origin, after a script, and before its new tables are registered.  written is the
 * result of capture_end_script().  Returns the relations to be sent again, which are locked.
 */
extern List *extension_tables_lock_scripted(const List *written, const DdlEffects *effects);

/* Adds their rows to the write set, after the statement. */
extern void extension_tables_send(const List *relids);

/* In an apply worker, before it commits changes to that table. */
extern void extension_table_note_applied(Relation relation);

#endif							/* QUORUM_EXTENSION_TABLES_H */
