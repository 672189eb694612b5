/*
 * log_holds.h
 *	  Log holds: the cluster keeps its log for a node that is being cloned or copied.
 *
 * A hold is to the log what a replication slot is to the WAL.  Holds are part of the configuration
 * (member_config.h), so every node has them, across restarts and failovers, and a witness too.
 * consensus/holding.c creates and ends them; this file is their bytes, and their copy in shared
 * memory.
 *
 * Bytes, big endian: u8 count; then for each u8 length and node name, u8 state, u8 awaits_clone,
 * u32 node_id, u64 from_index, u64 expires_at.
 */
#ifndef QUORUM_LOG_HOLDS_H
#define QUORUM_LOG_HOLDS_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "lib/stringinfo.h"

#include "base/util/shared_area.h"

#define MAX_LOG_HOLDS 16

/* A hold that has passed a limit keeps nothing, but stays listed so that the cause can be seen. */
typedef enum LogHoldState
{
	HOLD_ACTIVE = 0,
	HOLD_EXPIRED,
	HOLD_TOO_LARGE
} LogHoldState;

typedef struct LogHold
{
	char		node_name[NAMEDATALEN];
	LogHoldState state;
	bool		awaits_clone;	/* of quorum.hold_log(): keep a log snapshot before from_index too */
	uint32		node_id;		/* the hold ends when this member has caught up; 0: none yet */
	uint64		from_index;		/* the first entry that is kept */
	TimestampTz expires_at;
} LogHold;

typedef struct LogHolds
{
	int			count;
	LogHold		items[MAX_LOG_HOLDS];
} LogHolds;

extern void log_holds_encode(const LogHolds *holds, StringInfo buffer);
extern bool log_holds_decode(LogHolds *holds, const uint8 *bytes, Size length);	/* false: malformed */

/* NULL: there is none. */
extern LogHold *log_holds_find(LogHolds *holds, const char *node_name);

/* What the consensus worker publishes. */
typedef struct PublishedHolds
{
	LogHolds	holds;
	uint64		retained_bytes[MAX_LOG_HOLDS];	/* of this node's journal */
} PublishedHolds;

extern void log_holds_publish(const PublishedHolds *published);
extern void log_holds_get(PublishedHolds *published);

extern const SharedArea log_holds_area;

#endif							/* QUORUM_LOG_HOLDS_H */
