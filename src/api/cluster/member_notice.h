/*
 * member_notice.h
 *	  Tells clients that this server is a member of a cluster, where overlooking that costs data.
 */
#ifndef QUORUM_MEMBER_NOTICE_H
#define QUORUM_MEMBER_NOTICE_H

#include "postgres.h"

#include "base/util/hook_call.h"

/* Warns that CREATE DATABASE is not replicated, unless quorum.ddl is "local". */
extern void member_notice_utility(UtilityCall *call);

/* Adds a hint to the error with which a password of "quorumctl init" is refused. */
extern void member_notice_message(ErrorData *error);

#endif							/* QUORUM_MEMBER_NOTICE_H */
