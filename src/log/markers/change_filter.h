/*
 * change_filter.h
 *	  Decides which decoded changes belong in the stream of a cluster slot.
 *
 * Those are the changes of replicated tables, except the extension's own tables and muted changes.
 * A node mutes what it does to its tables that the writer did not do, such as filling a table again
 * after ALTER TABLE or repairing a row.
 */
#ifndef QUORUM_CHANGE_FILTER_H
#define QUORUM_CHANGE_FILTER_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "replication/reorderbuffer.h"
#include "utils/relcache.h"

#include "base/util/compat_replication.h"
#include "log/markers/markers.h"

/* ---- while writing ---- */

/*
 * Mutes the changes that follow, or stops doing so, and returns the former state.  No effect if
 * quorum.cluster_slots is off.  Only for workers that apply the log, which must unmute after an error.
 */
extern bool changes_set_muted(bool is_muted);

/*
 * Around the rows that a replica loads again after a rewrite.  The writer's WAL has no decodable changes
 * for them, so they are hidden from every slot and plugin.  The first function also mutes or unmutes.
 */
extern void changes_set_reloading(bool reloads);
extern bool changes_are_reloaded(void);

/* ---- while decoding ---- */

/* Zero it and set the context when decoding starts. */
typedef struct ChangeFilter
{
	MemoryContext context;
	List	   *filled_tables;	/* Oid: CREATE TABLE AS is filling them */
} ChangeFilter;

/* For every marker that is decoded. */
extern void change_filter_note_marker(ChangeFilter *filter, const Marker *marker);

/* In change_cb, and in truncate_cb for each relation. */
extern bool change_filter_passes(const ChangeFilter *filter, Relation relation,
								 const ReorderBufferChange *change);

/* For filter_by_origin_cb, which spares the reorder buffer the muted changes.  Optional. */
extern bool origin_is_muted(ReplOriginId origin);

#endif							/* QUORUM_CHANGE_FILTER_H */
