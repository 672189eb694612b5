/*
 * snapshot_send_instance.h
 *	  A donor gives all databases of a replicated instance under one snapshot.
 *
 * The databases share transaction IDs, so one snapshot shows them all, and the roles, as a crash at
 * that moment would have left them.  The session in the home database takes it, and keeps vacuum
 * from passing it in any database.  A session in each tagged database then imports it in turn.  So a
 * copy needs the same number of connections however many databases there are.
 *
 * Process: the backends of a peer.
 */
#ifndef QUORUM_SNAPSHOT_SEND_INSTANCE_H
#define QUORUM_SNAPSHOT_SEND_INSTANCE_H

#include "postgres.h"

#include "base/util/hook_call.h"
#include "replica/resync/snapshot_send_internal.h"

/* In the home database, before the transaction of a copy that includes rows. */
extern void send_instance_prepare(void);

/* The log index at which the receiver is to record this database.  The catalogs are pinned. */
extern uint64 send_instance_index(void);

/* Sends the frame I, if this session copies the home database of a replicated instance. */
extern void send_instance_frame(FrameStream *stream, uint64 index);

/* Runs SET TRANSACTION SNAPSHOT with an identifier that begins with SHARED_SNAPSHOT_PREFIX. */
extern void send_instance_utility(UtilityCall *call);

#endif							/* QUORUM_SNAPSHOT_SEND_INSTANCE_H */
