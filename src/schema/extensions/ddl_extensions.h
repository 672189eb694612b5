/*
 * ddl_extensions.h
 *	  What the script of an extension needs on the other nodes: its package, and what
 *	  ddl_session.h does not bring from the origin's session.
 *
 * Each node runs the script itself.  In the apply workers, extension_script_utility() surrounds it.
 */
#ifndef QUORUM_DDL_EXTENSIONS_H
#define QUORUM_DDL_EXTENSIONS_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/* On the origin, after a script: checks the other nodes' packages, and records version and settings. */
extern void ddl_extensions_note(DdlStatement *statement);

/*
 * Makes replicas first create the extensions that CASCADE has created, in the same versions.  The
 * packages of another node may have other default versions.
 */
extern void ddl_extensions_note_required(DdlStatement *statement);

#endif							/* QUORUM_DDL_EXTENSIONS_H */
