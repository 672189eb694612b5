/*
 * ddl_resolved.h
 *	  Writes into a statement's text what the origin computed or looked up for it.
 *
 * The result is plain SQL, so it needs no particular log format.
 */
#ifndef QUORUM_DDL_RESOLVED_H
#define QUORUM_DDL_RESOLVED_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/* On the origin, after the statement has run. */
extern void ddl_resolve_text(DdlStatement *statement);

#endif							/* QUORUM_DDL_RESOLVED_H */
