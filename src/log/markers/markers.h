/*
 * markers.h
 *	  Records in this node's WAL that tell logical decoding where the log's entries end.
 *
 * A marker is a transactional logical message, so it is decoded only if its transaction commits,
 * and in order with that transaction's changes.  See the README for the whole picture.
 *
 * Process: whichever commits an entry writes markers; whichever decodes the WAL parses them.
 */
#ifndef QUORUM_MARKERS_H
#define QUORUM_MARKERS_H

#include "postgres.h"

#include "log/markers/positions.h"

/* The ordinary slot that retains WAL and catalog rows for all cluster slots of a node. */
#define ANCHOR_SLOT_NAME "pg_quorum_anchor"

/* The letters are stored in the WAL. */
typedef enum MarkerKind
{
	/* All changes of the entry `index` precede, and none of a later entry. */
	MARKER_ENTRY_END = 'E',

	/*
	 * The current transaction will be prepared.  Its entry's index is not known yet, so another
	 * transaction marks the end: its backend just before it commits, or the apply worker afterwards.
	 */
	MARKER_PREPARED = 'P',

	/* The entry `index` ends with the commit of the next transaction that has MARKER_PREPARED. */
	MARKER_PREPARED_END = 'e',

	/*
	 * The tables are being replaced by a copy as of `index`, which no slot can follow.  Also written
	 * if quorum.cluster_slots is off.
	 */
	MARKER_COPY = 'C',

	/*
	 * This node's WAL lacks changes of the entry `index` or of later ones, or has them out of order.
	 * A cluster slot can start at a later MARKER_ENTRY_END, but cannot pass this marker.
	 */
	MARKER_GAP = 'G',

	/*
	 * The current transaction has applied an entry that was written under a replication origin, which
	 * this node's WAL does not show.  Also written if quorum.cluster_slots is off.
	 */
	MARKER_ORIGIN = 'O',

	/* A call of pg_logical_emit_message() in the current entry. */
	MARKER_MESSAGE = 'M',

	/* Around the rows of CREATE TABLE AS; only change_filter.h needs them. */
	MARKER_FILL_BEGIN = 'F',
	MARKER_FILL_END = 'f'
} MarkerKind;

typedef struct Marker
{
	MarkerKind	kind;
	uint64		index;			/* of ENTRY_END, PREPARED_END, COPY and GAP; otherwise 0 */
	Oid			relid;			/* of FILL_BEGIN and FILL_END */

	/* Of MESSAGE.  They point into the bytes that were parsed. */
	const char *prefix;
	const char *content;
	Size		content_size;
} Marker;

/* Takes the arguments of an output plugin's message_cb.  False: it is no marker of this server. */
extern bool marker_parse(bool transactional, const char *prefix, Size size, const char *bytes,
						 Marker *marker);

/* Writes it in the current transaction, whatever quorum.cluster_slots is. */
extern void marker_write(const Marker *marker);

/* Writes MARKER_ORIGIN, if this node can have logical slots. */
extern void marker_write_origin(void);

/* Does this node put into its write sets what other nodes need to decode them alike? */
extern bool markers_in_write_sets(void);

#endif							/* QUORUM_MARKERS_H */
