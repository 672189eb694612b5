/*
 * identity.h
 *	  The identity file: how create_cluster and join_cluster hand a new membership to the consensus worker.
 *
 * Text file "identity" in QUORUM_DIRECTORY, written to a temporary name, fsynced and renamed: cluster id, node id, node name, conninfo, and the
 * bootstrap configuration entry (CONFIG value bytes) with its slot.  Once it stands there the worker creates its journal from it.
 */
#ifndef QUORUM_IDENTITY_H
#define QUORUM_IDENTITY_H

#include "postgres.h"

#include "base/node/shmem.h"

#define FIRST_NODE_ID 1			/* in a cluster that is made from a backup this number stands for the node that the backup is of */

typedef struct IdentityFile
{
	uint64		cluster_id;
	uint32		node_id;
	char		node_name[NAMEDATALEN];
	char		conninfo[QUORUM_MAX_CONNINFO];
	uint64		config_slot;	/* 0 for a new cluster; of one that was made from a backup, where its log begins */
	uint32		config_length;
	char	   *config_bytes;	/* palloc'd; see member_config.h */
} IdentityFile;

extern bool identity_exists(void);
extern bool identity_is_awaited(void);	/* "quorumctl join" has begun with this data directory */
extern void identity_make_directory(void);	/* QUORUM_DIRECTORY, durably; it may be there */
extern void identity_write(const IdentityFile *identity);	/* creates the directory */
extern void identity_read(IdentityFile *identity);	/* ERRCODE_DATA_CORRUPTED if malformed */

/*
 * Tells a learner that waits for a second one from a read replica, or from one whose join has failed.
 * A new identity begins without that wish.  quorumctl writes the file too (membership/voters.py).
 */
extern bool identity_wants_vote(void);
extern void identity_note_wants_vote(void);

#endif							/* QUORUM_IDENTITY_H */
