/*
 * schema_script.h
 *	  A pg_dump script (schema_dump.h) split into its entries, so that two nodes' can be compared.
 *
 * Comments, session settings and a node's local indexes say nothing about the replicated definitions,
 * and are left out.  The order of entries does not count: it differs between minor releases.
 *
 * Process: apply worker.
 */
#ifndef QUORUM_SCHEMA_SCRIPT_H
#define QUORUM_SCHEMA_SCRIPT_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"

typedef enum ScriptRole
{
	SCRIPT_SETTING,				/* needed to run the statements after it */
	SCRIPT_DEFINITION,			/* creates the object, or alters what it is */
	SCRIPT_PROPERTY				/* owner, privileges, comment or label: can be run on an object that exists */
} ScriptRole;

typedef struct DumpedStatement
{
	RawStmt    *parsed;
	char	   *text;
	ScriptRole	role;
} DumpedStatement;

/* What pg_dump prints under one heading. */
typedef struct ScriptEntry
{
	List	   *statements;		/* DumpedStatement * */
	char	   *definition;		/* the text of its SCRIPT_DEFINITION statements; may be empty */
	char	   *properties;		/* that of its SCRIPT_PROPERTY statements */
	ObjectAddress object;		/* zeros unless the dump was made with OIDs, and the entry has one */
} ScriptEntry;

typedef struct SchemaScript
{
	List	   *statements;		/* RawStmt *: all of them */
	List	   *entries;		/* ScriptEntry *, in the order of the script */
	List	   *sorted;			/* the same, for lookups */
} SchemaScript;

extern SchemaScript *schema_script_parse(const char *text);

/* The entry with the same definition, or NULL.  Entries without one must have the same properties. */
extern ScriptEntry *schema_script_find(const SchemaScript *script, const ScriptEntry *entry);

extern bool schema_script_is_same(const SchemaScript *one, const SchemaScript *other);

/* A copy of any script, without the statements that the function selects. */
extern char *schema_script_without(const char *text, bool (*is_unwanted) (Node *, const void *),
								   const void *argument);

/*
 * The first comment line between the statements of any script that begins with the mark, or NULL.
 * Use this instead of strstr(): a user can put any mark into a string or a name.
 */
extern const char *schema_script_find_mark(const char *text, const char *mark);

/* NIL unless the statement selects nothing but string constants. */
extern List *selected_strings(Node *statement);

#endif							/* QUORUM_SCHEMA_SCRIPT_H */
