/*
 * logical_messages.h
 *	  Replicates the calls of pg_logical_emit_message(), if quorum.cluster_slots is on.
 *
 * Process: client backend.  These are steps of the hooks in hooks.c.
 */
#ifndef QUORUM_LOGICAL_MESSAGES_H
#define QUORUM_LOGICAL_MESSAGES_H

#include "postgres.h"

/* The function that the planner is to call instead of this one, or InvalidOid. */
extern Oid	logical_messages_replacement(Oid function);

/* Is it an SQL function that may make such a call?  Inlining would hide the call from the above. */
extern bool logical_messages_claims(Oid function);

/* For OAT_FUNCTION_EXECUTE: raises an error for a call that was not replaced. */
extern void logical_messages_note_function(Oid function);

#endif							/* QUORUM_LOGICAL_MESSAGES_H */
