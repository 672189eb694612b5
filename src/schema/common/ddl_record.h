/*
 * ddl_record.h
 *	  A statement that changes the schema, as it travels in a write set; and what begins with a schema that is replicated from then on.
 *
 * WRITESET_DDL: u8 flags (1: its role is a superuser; 2: the rows of its materialized view follow; 16 times its DdlStep), text role, text role of the session, list ordinary roles (that get something, and are no superusers), list settings (name, value, …), u64 start of the transaction and of the statement, text
 * statement, list constants (column, value, …), list nulls (column, …), tables that are emptied before it runs (u32 count, u64 ids), new tables, text effects.
 *
 * WRITESET_SCHEMA: u8 flags (1: it begins; from log format 4 on, 2: is_complete, 4: was_replicated, 8: the list local_rows follows the tables, 16: u64 adopted_at and u32 adopted_timeline end the record), text schema, text script that makes what is there, list ordinary roles (owners that are no superusers), its tables.
 *
 * A list is u32 count and the texts; tables are u32 count and for each u64 id, text schema and text name.  The bytes come from a peer or a disk: the reader checks them.
 */
#ifndef QUORUM_DDL_RECORD_H
#define QUORUM_DDL_RECORD_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "datatype/timestamp.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

#include "log/entries/writeset.h"

typedef struct DdlTable
{
	uint64		table_id;
	char	   *schema_name;
	char	   *table_name;
} DdlTable;

/* Which part of a CONCURRENTLY statement it is (concurrently.h).  The numbers are part of the log format. */
typedef enum DdlStep
{
	DDL_STEP_WHOLE = 0,
	DDL_STEP_FIRST = 1,
	DDL_STEP_LAST = 2
} DdlStep;

typedef struct DdlRecord
{
	DdlStep		step;
	char	   *role;			/* that ran it */
	char	   *session_role;	/* that logged in: SESSION_USER */
	bool		role_is_superuser;
	List	   *ordinary_roles;	/* char *: that it gives something to, and that are no superusers */
	List	   *settings;		/* char *: name, value, … of those that differ from ddl_session.c's list */
	TimestampTz transaction_start;
	TimestampTz statement_start;
	char	   *statement;
	List	   *constants;		/* char *: name, value, …: what the default of a new column gave for the rows that were there;
								 * a setting FROM CURRENT (ddl_session.h); a script for LIKE (ddl_models.h) and its copies (like_copies.h);
								 * the objects of a GRANT (ddl_sets.h); the OIDs of types (type_oids.h) */
	List	   *nulls;			/* char *: columns of which it gave none */
	List	   *emptied;		/* uint64 *: tables whose rows the statement computes in its own way: they follow */
	bool		view_rows_follow;	/* it fills a materialized view, whose query is not to be run (view_rows.h) */
	List	   *tables;			/* DdlTable *: that it made */
	char	   *effects;		/* ddl_effects.h */
} DdlRecord;

typedef struct SchemaRecord
{
	bool		begins;
	bool		is_complete;	/* the new value of database_capture_is_complete() */
	bool		was_replicated; /* the record adds what version 1.1 left out of a replicated database */
	bool		keeps_definitions;	/* not in the log: the script ends before pg_dump's part */
	char	   *schema_name;
	char	   *script;
	List	   *ordinary_roles;	/* char * */
	List	   *tables;			/* DdlTable * */
	List	   *local_rows;		/* char *: see local_rows_list() */
	XLogRecPtr	adopted_at;		/* the origin's flushed WAL at an adoption (adoption.h); else 0 */
	TimeLineID	adopted_timeline;
} SchemaRecord;

/* The value of that name among the constants, or NULL. */
extern char *ddl_record_constant(const DdlRecord *record, const char *name);
extern void ddl_record_add_constant(DdlRecord *record, const char *name, char *value);

/* With the operation byte. */
extern void ddl_record_put(StringInfo buffer, const DdlRecord *record);
extern void schema_record_put(StringInfo buffer, const SchemaRecord *record);

/* Behind operation and table id. */
extern void ddl_record_read(WriteSetReader *reader, DdlRecord *record);
extern void schema_record_read(WriteSetReader *reader, SchemaRecord *record);

#endif							/* QUORUM_DDL_RECORD_H */
