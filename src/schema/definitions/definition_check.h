/*
 * definition_check.h
 *	  Checks that DDL, and a copy of a schema, leave the same definitions here as on their origin.
 */
#ifndef QUORUM_DEFINITION_CHECK_H
#define QUORUM_DEFINITION_CHECK_H

#include "postgres.h"

#include "access/xact.h"

#include "schema/common/ddl_effects.h"
#include "schema/definitions/definition_record.h"

/*
 * Origin, after a replicated statement: COMMIT will send what has changed in the objects.
 * sends_rows: the other nodes get the rows of a table, instead of computing them.
 */
extern void definition_check_note(const DdlEffects *effects, bool sends_rows);

/* Origin, after the script of a schema, or of the database if the name is empty. */
extern void definition_check_put_schema(const char *schema_name);

/* These two raise an error for a difference that the node cannot go on with, and log others. */
extern void definition_check_apply(WriteSetReader *reader);
extern void definition_check_copy(const NodeDefinitions *donor);

/* Called by hooks.c at the events of each transaction. */
extern void definition_check_xact(XactEvent event);

#endif							/* QUORUM_DEFINITION_CHECK_H */
