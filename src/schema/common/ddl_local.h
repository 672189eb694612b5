/*
 * ddl_local.h
 *	  Statements whose effect stays on this node: after SET quorum.ddl = 'local', and those about what was made so.
 *
 * Such a relation lies where everything else is replicated, and its name may be needed by an agreed one some day.  Then it gets another name.
 */
#ifndef QUORUM_DDL_LOCAL_H
#define QUORUM_DDL_LOCAL_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "schema/common/ddl_effects.h"

/* Client backend, before the statement runs. */
extern bool ddl_is_local(Node *statement);

/* After it: what it has made stays here; 0A000 if it has changed what all nodes have, unless that is known to be harmless. */
extern void ddl_keep_local(const DdlEffects *effects, bool is_harmless);

/* Apply worker, before a statement or script: makes room for a relation, or for those that a statement made at its origin (ddl_effects_text()). */
extern void ddl_set_local_aside(const char *name);
extern void ddl_set_locals_aside(const char *effects);

#endif							/* QUORUM_DDL_LOCAL_H */
