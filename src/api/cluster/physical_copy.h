/*
 * physical_copy.h
 *	  Joining from a physical copy: a promoted standby, a base backup or a restored backup.
 *
 * Process: the client backend that joins, if database_has_remains().
 */
#ifndef QUORUM_PHYSICAL_COPY_H
#define QUORUM_PHYSICAL_COPY_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

/*
 * For any join: refuses a standby, and checks what a copy has inherited besides the tables.  One that
 * replaces its source is meant to go on with that server's subscriptions and standbys.
 */
extern void physical_copy_check_server(bool replaces_source);

/* The first of those checks alone. */
extern void physical_copy_refuse_recovery(void);

/* Those that also apply to a standby: an unfinished adoption, an enabled subscription. */
extern void physical_copy_check_inheritance(void);

/* The tables contain every entry up to this index.  0: they are not those of any index. */
extern uint64 physical_copy_position(void);

/*
 * True: the copy is of the leader's cluster and generation.  False: the copy does not record
 * that.  Raises 55000 if it is of another, or from a history that the leader has lost.
 */
extern bool physical_copy_check_lineage(PeerConnection *leader);

/*
 * The log snapshot from which the leader's log leads on for this copy.  NULL: the node begins
 * without one, and compares its rows with a donor's if the log has been compacted.  That is an
 * error if the log was to be held for node_name, unless may_compare.  Sets *replays_log if
 * the log leads on, with or without a snapshot.
 */
extern bytea *physical_copy_fetch_log_state(PeerConnection *leader, const char *node_name,
											bool may_compare, bool *replays_log);

/* Before a copy joins from the log: its source may have used sequence values since, which the log does not show. */
extern void physical_copy_advance_sequences(void);

/* For any join, before the identity is written.  NULL removes what an earlier attempt has left. */
extern void physical_copy_install_log_state(const bytea *log_state);

/* Before the identity is written, since the join goes on even if its caller does not.  True if it has warned. */
extern bool physical_copy_warn_if_unguarded(void);

/* After that warning, when the node has caught up: raises 55000 if DDL has changed the copy before it joined. */
extern void physical_copy_check_definitions(void);

#endif							/* QUORUM_PHYSICAL_COPY_H */
