/*
 * member_config.h
 *	  The bytes of a CONFIG value: the members as the core reads them (paxos_config_encode), then what the host adds:
 *	  u32 next_node_id, and per member in the same order u16 length + node name, u16 length + conninfo.  Numbers big endian.
 *	  That a member is a witness stands in the core's part, and only from log format 3 on.
 *	  Where a member is not to vote, u8 version 1 and per member a u8 of flags follow; builds before that know no such members, and find
 *	  the bytes malformed, so none is added while one of them is linked.  After quorum.force_new_cluster() it is version 2: the flags, the
 *	  generation (generation.h), and u8 count of the nodes that were left behind, with u32 node id, node name and conninfo each.
 *	  From log format 3 on it is version 3: u8 log format, u8 WritesMode, per member a u8 with its place, and then what version 2 has, whether a generation was forced or not.  Builds that do not know
 *	  the version find the bytes malformed, and stop; those that do tell a log format that they do not understand by its first two bytes, which stay.
 *	  From log format 4 on, the log holds come last if there are any (log_holds.h).
 */
#ifndef QUORUM_MEMBER_CONFIG_H
#define QUORUM_MEMBER_CONFIG_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "base/node/generation.h"
#include "base/node/log_holds.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"

/* Which nodes take writes of replicated rows. */
typedef enum WritesMode
{
	WRITES_ANY = 0,
	WRITES_LEADER				/* ipc/proposals/leader_term.h */
} WritesMode;

typedef struct MemberConfigItem
{
	uint32		node_id;
	bool		is_voter;
	bool		as_voter;		/* wants to be one: becomes it when it has caught up */
	bool		is_witness;		/* keeps the log and performs nothing of it: it votes, and holds no tables.  Never changes */
	int			place;			/* from 1 on, no two members have the same: which numbers of sequences are its own (log/sequences/interleaving.h).  0: none yet */
	char		node_name[NAMEDATALEN];
	char		conninfo[QUORUM_MAX_CONNINFO];
} MemberConfigItem;

typedef struct MemberConfig
{
	uint32		next_node_id;
	int			log_format;		/* in force behind this entry */
	WritesMode	writes;			/* WRITES_ANY below log format 3 */

	/*
	 * The index of the entry that raised the log format to 5, after which positions of cluster slots are
	 * wide (log/markers/positions.h).  0 before, and in the bytes of that entry itself.
	 */
	uint64		last_narrow_index;
	int			member_count;
	MemberConfigItem members[QUORUM_MAX_MEMBERS];
	ClusterGeneration generation;
	int			left_behind_count;
	MemberConfigItem left_behind[QUORUM_MAX_MEMBERS - 1];	/* were members when a generation was forced; is_voter and as_voter do not count */
	LogHolds	holds;			/* none below log format 4 */
} MemberConfig;

/* Gives the lowest free place to each member that has none. */
extern void member_config_assign_places(MemberConfig *config);

extern void member_config_encode(const MemberConfig *config, StringInfo buffer);
extern bool member_config_decode(MemberConfig *config, const char *bytes, Size length);	/* false: see member_config_refuse */

/*
 * ERROR for a configuration at that log index which member_config_decode() has refused: it is malformed, or puts a log format in force that this build does
 * not understand; then config->log_format is above LOG_FORMAT_NEWEST.
 */
pg_noreturn extern void member_config_refuse(const MemberConfig *config, uint64 slot);

/* The log format that a well-formed configuration puts in force behind it. */
extern int	member_config_log_format(const char *bytes, Size length);

/* The write mode of a well-formed configuration. */
extern WritesMode member_config_writes(const char *bytes, Size length);

/* NULL: not a member. */
extern const MemberConfigItem *member_config_find(const MemberConfig *config, uint32 node_id);

#endif							/* QUORUM_MEMBER_CONFIG_H */
