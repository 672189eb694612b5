/*
 * definition_record.h
 *	  Definitions in a write set.
 *
 * WRITESET_DEFINITIONS follows the statements of a transaction, and the script of a schema:
 *
 *	 u8 1 if it follows a script, u16 major version of the origin's PostgreSQL;
 *	 u32 count of names, each: u32 OID of the catalog, text schema, text name;
 *	 u32 count of lines, each: u8 DefinitionKind, u8 1 if optional, text object (empty: that of the
 *	 previous line), text property, text value.
 */
#ifndef QUORUM_DEFINITION_RECORD_H
#define QUORUM_DEFINITION_RECORD_H

#include "postgres.h"

#include "log/entries/writeset.h"
#include "schema/definitions/definition_compare.h"

typedef struct DefinitionRecord
{
	bool		follows_script;
	List	   *names;			/* DefinitionName * */
	NodeDefinitions origin;
} DefinitionRecord;

/* With the operation byte and the table id, which is 0. */
extern void definition_record_put(StringInfo bytes, const DefinitionRecord *record);

/* Reads the body of the operation, and raises an error if it is malformed. */
extern void definition_record_read(WriteSetReader *reader, DefinitionRecord *record);

#endif							/* QUORUM_DEFINITION_RECORD_H */
