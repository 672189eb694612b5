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

#include "nodes/nodes.h"

#include "schema/common/ddl_record.h"

/* On the origin, after the statement: adds the scripts to the record, or refuses the statement. */
extern void ddl_models_note(Node *statement, DdlRecord *record);

/* On the other nodes, around the statement.  The first returns what the second needs. */
extern List *ddl_models_create(Node *statement, const DdlRecord *record);
extern void ddl_models_drop(const List *models);

#endif							/* QUORUM_DDL_MODELS_H */
