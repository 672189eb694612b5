/*
 * compat_replication.h
 *	  The part of compat.h that concerns replication slots, origins and subscriptions.
 */
#ifndef QUORUM_COMPAT_REPLICATION_H
#define QUORUM_COMPAT_REPLICATION_H

#include "postgres.h"

#include "replication/origin.h"
#include "replication/slot.h"
#include "storage/proc.h"

/* ---- slots ---- */

/* The length of ReplicationSlotCtl's array.  From 19 on, the slots of REPACK follow the others. */
#if PG_VERSION_NUM < 190000
#define ALL_SLOT_COUNT max_replication_slots
#else
#define ALL_SLOT_COUNT (max_replication_slots + max_repack_replication_slots)
#endif

/* Of a logical slot's ReplicationSlotPersistentData. */
#if PG_VERSION_NUM < 160000
#define SLOT_IS_INVALIDATED(data) (!XLogRecPtrIsInvalid((data)->invalidated_at))
#else
#define SLOT_IS_INVALIDATED(data) ((data)->invalidated != RS_INVAL_NONE)
#endif

/* The process that uses a ReplicationSlot, or 0.  The caller holds the slot's mutex. */
#if PG_VERSION_NUM < 190000
#define SLOT_ACTIVE_PID(slot) ((slot)->active_pid)
#else
#define SLOT_ACTIVE_PID(slot) \
	((slot)->active_proc == INVALID_PROC_NUMBER ? 0 : GetPGProcByNumber((slot)->active_proc)->pid)
#endif

#if PG_VERSION_NUM < 170000
#define create_ephemeral_slot(name) ReplicationSlotCreate(name, true, RS_EPHEMERAL, false)
#elif PG_VERSION_NUM < 190000
#define create_ephemeral_slot(name) ReplicationSlotCreate(name, true, RS_EPHEMERAL, false, false, false)
#else
#define create_ephemeral_slot(name) ReplicationSlotCreate(name, true, RS_EPHEMERAL, false, false, false, false)
#endif

/* ---- origins ---- */

/* The origin of this session's changes, and the LSN at which they committed there.  Both are lvalues. */
#if PG_VERSION_NUM < 190000
#define ReplOriginId RepOriginId
#define InvalidReplOriginId InvalidRepOriginId
#define SESSION_ORIGIN replorigin_session_origin
#define SESSION_ORIGIN_LSN replorigin_session_origin_lsn
#else
#define SESSION_ORIGIN (replorigin_xact_state.origin)
#define SESSION_ORIGIN_LSN (replorigin_xact_state.origin_lsn)
#endif

/* ---- publications and subscriptions ---- */

/* From 19 on, a second variant describes one table that the subscriber has chosen from this list. */
#if PG_VERSION_NUM < 190000
#define pg_get_publication_tables_a pg_get_publication_tables
#define F_PG_GET_PUBLICATION_TABLES__TEXT F_PG_GET_PUBLICATION_TABLES
#endif

#if PG_VERSION_NUM < 190000
#define SubscriptionConninfo(subscription) ((subscription)->conninfo)
#define am_sequencesync_worker() false
#endif

/* Whether a row of pg_publication_rel comes from an EXCEPT clause. */
#if PG_VERSION_NUM < 190000
#define IS_EXCLUDED_TABLE(form) false
#else
#define IS_EXCLUDED_TABLE(form) ((form)->prexcept)
#endif

#endif							/* QUORUM_COMPAT_REPLICATION_H */
