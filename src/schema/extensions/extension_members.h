/*
 * extension_members.h
 *	  Copies the members of extensions as they are, which may differ from what their scripts create.
 *
 * pg_dump leaves members to CREATE EXTENSION.  But pgmq adds a table to itself for each queue, and users
 * add indexes and triggers to the tables of extensions.  No catalog says which objects came later.  So
 * the donor's pg_dump prints members like other objects, and the receiver, which has run CREATE
 * EXTENSION by then, leaves out what exists.  Statements at the end of the script give the membership:
 *
 *		SELECT 'extension member', extension, object type, '{name, ...}', '{argument, ...}';
 *
 * This covers schemas, relations, enums, domains, composite types, and functions that are not written
 * in C.  If a member of another kind is missing, the check after the copy refuses it.
 */
#ifndef QUORUM_EXTENSION_MEMBERS_H
#define QUORUM_EXTENSION_MEMBERS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* ---- the node that is dumped ---- */

/* Add this to the options of pg_dump's connection to have the members printed. */
#define DUMP_MEMBERS_SETTING "quorum_dump.members"
#define DUMP_MEMBERS_OPTION " -c " DUMP_MEMBERS_SETTING "=on"

/* Planner hook: returns the query to plan in the place of this one. */
extern Query *extension_members_before_planning(Query *query, const char *text);

/* The statements for the end of the script. */
extern char *extension_members_statements(void);

/* ---- the node that runs the script ---- */

typedef struct MemberCopy
{
	bool		is_same_major;	/* the script of an extension may depend on the major version */
	List	   *old_extensions; /* OIDs of those from before the script */
	List	   *defined;		/* ObjectAddress *: the members that the script has a statement for */
} MemberCopy;

/* Before the script creates the extensions. */
extern void extension_members_begin(MemberCopy *copy, bool is_same_major);

/*
 * If an extension has created the statement's object, returns a statement that gives the object the
 * donor's definition, or NULL if there is nothing to do.  Else returns the statement itself.
 */
extern Node *extension_members_adapt(MemberCopy *copy, Node *statement);

/* After the script, whose SELECT statements (RawStmt *) are given. */
extern void extension_members_finish(const MemberCopy *copy, const List *selects);

#endif							/* QUORUM_EXTENSION_MEMBERS_H */
