/*
 * message_guard.h
 *	  Refuses logical messages that the consumers of cluster slots would miss.
 */
#ifndef QUORUM_MESSAGE_GUARD_H
#define QUORUM_MESSAGE_GUARD_H

#include "postgres.h"

/* For OAT_FUNCTION_EXECUTE. */
extern void message_guard_note_function(Oid function);

#endif							/* QUORUM_MESSAGE_GUARD_H */
