/*
 * local_dependents.h
 *	  Drops the local objects that keep a committed ALTER TABLE from changing a column's type.
 *
 * While a migration is confirmed, such an object refuses it.  A node that was not asked would have to stop.
 *
 * Process: apply worker.
 */
#ifndef QUORUM_LOCAL_DEPENDENTS_H
#define QUORUM_LOCAL_DEPENDENTS_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/* An action of statements/statement_kinds.c. */
extern void local_dependents_drop(DdlStatement *statement);

#endif							/* QUORUM_LOCAL_DEPENDENTS_H */
