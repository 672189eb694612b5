/*
 * ddl_local.h
 *	  Statements whose effect stays on this node.
 *
 * These are the statements that run with quorum.ddl = 'local', and those that change a relation which
 * was created that way.  Such a relation may be in a replicated schema.  If a replicated relation
 * later needs its name, the local one is renamed.
 */
#ifndef QUORUM_DDL_LOCAL_H
#define QUORUM_DDL_LOCAL_H

#include "postgres.h"

#include "nodes/primnodes.h"

#include "schema/common/ddl_effects.h"

/* On the origin, before a statement that changes this relation (or NULL) runs. */
extern bool ddl_is_local(const RangeVar *relation);

/*
 * After it: labels the new objects as local.  Fails with 0A000 if the statement has changed a
 * replicated object, unless the caller knows that to be harmless.
 */
extern void ddl_keep_local(const DdlEffects *effects, bool is_harmless);

/* In an apply worker: frees one name, or the names of the new relations in ddl_effects_text(). */
extern void ddl_set_local_aside(const char *name);
extern void ddl_set_locals_aside(const char *effects);

#endif							/* QUORUM_DDL_LOCAL_H */
