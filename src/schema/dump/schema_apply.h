/*
 * schema_apply.h
 *	  Changes of the schema that stand in the log, performed here.  Process: apply worker, inside its transaction, with no table open.
 */
#ifndef QUORUM_SCHEMA_APPLY_H
#define QUORUM_SCHEMA_APPLY_H

#include "postgres.h"

#include "log/entries/writeset.h"
#include "schema/common/ddl_record.h"

/* WRITESET_DDL and WRITESET_SCHEMA, whose body is read from the reader. */
extern void schema_apply_operation(WriteSetReader *reader, WriteSetOperation operation, uint32 origin_node);

/* Keeps others from reading definitions meanwhile; ERROR if the database's extension is older than schemas. */
extern void schema_apply_lock(void);

/* For a copy of all tables (schema_copy.c): runs the script; notes that a schema is replicated, or is not any more; forgets all but these (SchemaRecord *). */
extern void schema_apply_script(SchemaRecord *record);
extern void schema_apply_note(const char *name, bool begins);
extern void schema_apply_forget_others(const List *records);
extern void schema_apply_empty_table(Oid relid);

#endif							/* QUORUM_SCHEMA_APPLY_H */
