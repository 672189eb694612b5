/*
 * repack.h
 *	  Lets pg_repack reorganize a replicated table on one node, as VACUUM FULL does.
 *
 * Its hook steps are declared in base/util/hook_call.h.
 */
#ifndef QUORUM_REPACK_H
#define QUORUM_REPACK_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "utils/relcache.h"

/* Does it create, enable or drop one of pg_repack's working objects?  Such a statement is local. */
extern bool repack_owns_statement(Node *statement);

/* In an apply worker, before it commits changes to that table. */
extern void repack_note_applied(Relation relation);

#endif							/* QUORUM_REPACK_H */
