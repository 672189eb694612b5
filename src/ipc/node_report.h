/*
 * node_report.h
 *	  What a node says of itself to the others, for quorum.nodes; and the frames in which reports travel.
 *
 * Nothing that the consensus rests on goes by them.  Whoever answers at a member's address may have made them up: they are shown, and bounded.
 *
 * Frame, all numbers big endian: u16 magic 0x514E ("QN"), u8 version 1, u8 count of reports, u32 length of the frame; reports; u32 CRC32C of all before.  A report is u16 length of
 * what follows, then the fields in the order of node_report.c.  A newer build adds fields at its end, which an older one passes over.  Only who speaks version 5 of the handshake or a newer one is
 * sent such frames.
 */
#ifndef QUORUM_NODE_REPORT_H
#define QUORUM_NODE_REPORT_H

#include "postgres.h"

#include "base/node/link_report.h"
#include "base/node/shmem.h"

/* With the byte at their end; what is longer is cut. */
#define REPORT_VERSION_BYTES 32
#define REPORT_ERROR_BYTES 256
#define REPORT_LINK_ERROR_BYTES 160
#define REPORT_PROGRESS_BYTES 80

/* What a node finds wrong with itself; the worst of it.  The numbers travel. */
typedef enum NodeTrouble
{
	TROUBLE_NONE = 0,
	TROUBLE_STOPPED,			/* it takes no part in the consensus */
	TROUBLE_NOT_APPLYING,		/* it stands still at an entry of the log */
	TROUBLE_IMPAIRED,			/* it goes on, but something has to be seen to */
	TROUBLE_BLOCKED,			/* an entry waits for a lock that somebody holds there */
	TROUBLE_SLOW_DISK			/* its journal takes long to be durable */
} NodeTrouble;

/* Whether a node is copying the tables of another.  The numbers are sent. */
typedef enum CopyState
{
	COPY_NONE = 0,
	COPY_ANNOUNCED,				/* an automatic resync is about to start (replica/resync/resync.c) */
	COPY_RUNNING
} CopyState;

/* From the node that reports to another one. */
typedef struct ReportedLink
{
	uint32		node_id;
	LinkState	state;
	bool		is_ordinary;
	bool		node_has_stopped;	/* the server there answers, and says in `error` why the node takes no part */
	uint32		age_ms;			/* of the state */
	char		error[REPORT_LINK_ERROR_BYTES];
} ReportedLink;

typedef struct NodeReport
{
	uint32		node_id;		/* 0: none */
	uint64		incarnation;	/* of its consensus worker */
	int64		said_us;		/* its own monotonic clock; of two reports of one incarnation the later counts */
	NodeRole	role;
	NodeTrouble trouble;
	int			newest_log_format;
	int			server_version;	/* PG_VERSION_NUM */
	int			leader_priority;
	uint64		chosen_index;
	uint64		applied_index;
	bool		has_applied_index;	/* false: the apply worker has not found it yet */
	uint64		awaited_index;	/* a session there waits for the others to apply this; 0: none, or extension 1.1 */
	CopyState	copy_state;		/* extension 1.1 reports neither this nor the next */
	bool		has_quarantine;
	char		join_progress[REPORT_PROGRESS_BYTES];	/* empty: it is not joining, or extension 1.1 */
	bool		is_in_initial_sync; /* it joins, has no tables yet, and accepts no links */
	bool		has_cluster_slots;	/* quorum.cluster_slots; extension 1.1 has no such setting */
	uint64		streamed_index; /* open transactions are applied up to this piece; 0: none, or extension 1.1 */
	uint32		blocked_by;		/* process that keeps the next entry from being applied; 0: none */
	uint32		journal_sync_us;	/* how long its journal takes to be durable, of late; 0: not known */
	uint64		journal_syncs;	/* since its server was started, … */
	uint64		journal_syncs_us;	/* … and how long all of them took */
	char		version[REPORT_VERSION_BYTES];
	char		last_error[REPORT_ERROR_BYTES];
	int			link_count;
	ReportedLink links[QUORUM_MAX_MEMBERS];
} NodeReport;

static inline bool
report_says_joining(const NodeReport *report)
{
	return report->join_progress[0] != '\0';
}

/* ---- writing ---- */

typedef struct ReportWriter
{
	uint8	   *buffer;
	size_t		capacity;
	size_t		length;
	int			count;
} ReportWriter;

extern void report_frame_begin(ReportWriter *writer, uint8 *buffer, size_t capacity);
extern bool report_frame_add(ReportWriter *writer, const NodeReport *report, uint32 age_ms);	/* false: it does not fit, and is left out */
extern size_t report_frame_end(ReportWriter *writer);

/* ---- reading ---- */

/* By its first bytes: is it for report_frame_read()? */
extern bool report_frame_is_one(const uint8 *frame, size_t length);

typedef void (*ReportTaker) (void *context, const NodeReport *report, uint32 age_ms);

/* Calls `take`, unless that is NULL, for each report.  False: the frame is malformed, and nothing of it was given on. */
extern bool report_frame_read(const uint8 *frame, size_t length, ReportTaker take, void *context);

#endif							/* QUORUM_NODE_REPORT_H */
