/*
 * database_record.h
 *	  The write set operation for a change in the list of databases.
 *
 * WRITESET_DATABASE_COMMAND, with the database's tag in place of a table ID:
 *	u8		action
 *	u32		template_tag
 *	text	name
 *	u32		number of options, and two texts for each: its name in CREATE DATABASE, and its value
 *	u32		number of discarding nodes, and the u32 ID of each
 *
 * Fields that an action does not use are zero or empty.  The reader validates the bytes.
 */
#ifndef QUORUM_DATABASE_RECORD_H
#define QUORUM_DATABASE_RECORD_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "log/entries/writeset.h"

/* The values are stored in the log. */
typedef enum DatabaseAction
{
	DATABASE_INSTANCE = 'i',	/* the instance is replicated from here on; the tag is 0 */
	DATABASE_CREATE = 'c',		/* name, options, template_tag */
	DATABASE_RENAME = 'r',		/* name */
	DATABASE_DROP = 'd',
	DATABASE_BEGIN_ADOPTION = 'b',	/* name, options */
	DATABASE_END_ADOPTION = 'e',	/* discarding_nodes, options; follows the schema and rows */
	DATABASE_CANCEL_ADOPTION = 'x'
} DatabaseAction;

typedef struct DatabaseRecord
{
	DatabaseAction action;
	uint32		tag;
	uint32		template_tag;	/* 0: template0 */
	const char *name;
	List	   *options;		/* char *: name, value, ... */

	/* int: they drop the database that had the name, if it is empty or, up to 1.5, with the option "discard" */
	List	   *discarding_nodes;
} DatabaseRecord;

/* Adds the operation to this transaction's write set.  COMMIT then treats it like other DDL. */
extern void database_record_capture(const DatabaseRecord *record);

/* Reads what follows the operation byte and the tag. */
extern void database_record_read(WriteSetReader *reader, uint64 tag, DatabaseRecord *record);

/* The options that give another node's copy the owner and the properties of this database. */
extern List *database_options(Oid database, bool with_locale);

#endif							/* QUORUM_DATABASE_RECORD_H */
