/*
 * ddl_fit.h
 *	  Adapts a statement of a script, by its row in statements/statement_kinds.c.
 */
#ifndef QUORUM_DDL_FIT_H
#define QUORUM_DDL_FIT_H

#include "schema/common/ddl_statement.h"

/* Returns false if the statement is to be skipped. */
extern bool ddl_fit(Node *statement, const DdlRecord *record);

#endif							/* QUORUM_DDL_FIT_H */
