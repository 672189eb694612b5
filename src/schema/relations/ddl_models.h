/*
 * ddl_models.h
 *	  CREATE TABLE (LIKE model), where the model is a temporary or local table of the origin.
 *
 * The origin sends a script that creates an empty temporary table with the model's definition.  The
 * other nodes run the script, let the LIKE clause name that table, and drop it after the statement.
 * So PostgreSQL itself decides on each node what the clause copies and how the copies are named.
 */
#ifndef QUORUM_DDL_MODELS_H
#define QUORUM_DDL_MODELS_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"


/* On the origin, after the statement: adds the scripts to the record, or refuses the statement. */
extern void ddl_models_note(DdlStatement *statement);

/* On the other nodes, before and after the statement. */
extern void ddl_models_create(DdlStatement *statement);
extern void ddl_models_drop(DdlStatement *statement);

#endif							/* QUORUM_DDL_MODELS_H */
