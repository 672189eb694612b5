/*
 * member_change.h
 *	  What a backend asks of the consensus worker of the leader: a change of the members.  The payload of a PROPOSAL_MEMBER_CHANGE, which never
 *	  leaves this instance: the worker makes the configuration entry from it and from the configuration that is in force then.
 */
#ifndef QUORUM_MEMBER_CHANGE_H
#define QUORUM_MEMBER_CHANGE_H

#include "postgres.h"

#include "base/node/member_config.h"
#include "base/node/shmem.h"

typedef enum MemberChangeKind
{
	MEMBER_ADD,					/* node_name, conninfo, as_voter, is_witness, log_format; node_id: who does not vote and gives way to it, or 0.  Its number is drawn when it is proposed */
	MEMBER_REMOVE,				/* node_id */
	MEMBER_SET_WRITES,			/* of all of them: writes */
	MEMBER_SET_VOTERS,			/* node_ids, as_voter; may take several proposals */
	MEMBER_HOLD_LOG,			/* node_name, hold_us */
	MEMBER_RELEASE_LOG,			/* node_name */
	MEMBER_MOVE					/* node_id, conninfo */
} MemberChangeKind;

typedef struct MemberChange
{
	MemberChangeKind kind;
	uint32		node_id;
	int			node_count;
	uint32		node_ids[QUORUM_MAX_MEMBERS];
	bool		as_voter;
	bool		is_witness;
	int			log_format;		/* MEMBER_ADD: the newest that its build understands */
	WritesMode	writes;
	int64		hold_us;
	char		node_name[NAMEDATALEN];
	char		conninfo[QUORUM_MAX_CONNINFO];
} MemberChange;

#endif							/* QUORUM_MEMBER_CHANGE_H */
