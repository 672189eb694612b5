/*
 * script_details.h
 *	  What a script carries beyond pg_dump's output, so that a copy is exact (P17).
 *
 * From log format 5 on, the definitions in a script are preceded by
 *
 *		SELECT 'exact copy', major version;
 *
 * and followed by the members of extensions (extensions/extension_members.h), and by
 *
 *		SELECT 'internal trigger', schema, table, name, state, definition;
 *		SELECT 'constraint trigger', schema, table, key, state;		if it is not enabled as usual
 *		SELECT 'identity sequence', schema, name, type;				if that is not its column's type
 *		SELECT 'foreign key of partition', schema, table, key, name;	if its root has another name
 *		SELECT correction, schema, name, part;						see corrections[] in script_details.c
 *
 * Process: the backend that makes the script, and the apply worker.
 */
#ifndef QUORUM_SCRIPT_DETAILS_H
#define QUORUM_SCRIPT_DETAILS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "schema/common/ddl_record.h"
#include "schema/extensions/extension_members.h"

/* ---- the node that is dumped ---- */

/* The definitions of a schema, or of the database if the name is empty, with those statements. */
extern char *script_details_add(const char *schema_name, const char *definitions);

/* The names of the tables with an internal trigger that no script can carry. */
extern List *script_details_tables_with_tied_triggers(const char *schema_name);

/* Raises an error if there is such a table. */
extern void script_details_check_triggers(const char *schema_name);

/* ---- the node that runs the script ---- */

/* Do the statements (RawStmt *) include the details? */
extern bool script_has_details(const List *statements);

/* Those statements alone, for a node that keeps all definitions. */
extern char *script_details_only(const List *statements);

typedef struct ScriptDetails
{
	const SchemaRecord *record;
	const List *selects;		/* NIL: the script has no details */
	List	   *sequences;		/* the strings of each 'identity sequence' */
	MemberCopy	members;
} ScriptDetails;

/* selects: the script's SELECT statements. */
extern void script_details_begin(ScriptDetails *details, const SchemaRecord *record, const List *selects);

/* Before each statement.  Returns those (RawStmt *) that are to run in its place. */
extern List *script_details_adapt(ScriptDetails *details, RawStmt *statement);

extern void script_details_finish(const ScriptDetails *details);

#endif							/* QUORUM_SCRIPT_DETAILS_H */
