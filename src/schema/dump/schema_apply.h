/*
 * schema_apply.h
 *	  Applies the schema operations of a write set, and the scripts of a copy.
 *
 * Process: an apply worker, inside its transaction, with no table open.
 */
#ifndef QUORUM_SCHEMA_APPLY_H
#define QUORUM_SCHEMA_APPLY_H

#include "postgres.h"

#include "log/entries/writeset.h"
#include "schema/common/ddl_record.h"

/* Reads and applies the body of a WRITESET_DDL, WRITESET_SCHEMA or WRITESET_VIEW_ROWS. */
extern void schema_apply_operation(WriteSetReader *reader, WriteSetOperation operation, uint32 origin_node);

/* Runs the record's script.  In a copy in steps (copy_steps.h), this commits in between. */
extern void schema_apply_script(SchemaRecord *record);

/* Adds a schema to quorum.replicated_schema, or removes it. */
extern void schema_apply_note(const char *name, bool begins);

/* Removes all schemas but these (SchemaRecord *) from quorum.replicated_schema. */
extern void schema_apply_forget_others(const List *records);

#endif							/* QUORUM_SCHEMA_APPLY_H */
