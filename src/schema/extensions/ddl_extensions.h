/*
 * ddl_extensions.h
 *	  What the script of an extension needs from the origin's session, beyond ddl_session.h.
 *
 * Each node runs the script itself.  In the apply workers, extension_script_utility() surrounds it.
 */
#ifndef QUORUM_DDL_EXTENSIONS_H
#define QUORUM_DDL_EXTENSIONS_H

#include "postgres.h"

#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_record.h"

/* On the origin, for a statement that has run a script. */
extern void ddl_extensions_note(DdlRecord *record);

/*
 * Statements (char *) that create the extensions which CASCADE has created, in the same versions.  The
 * packages of another node may have other default versions.
 */
extern List *ddl_extensions_required(Node *statement, const DdlEffects *effects);

#endif							/* QUORUM_DDL_EXTENSIONS_H */
