/*
 * message.h
 *	  The messages of the core and their bytes on the wire.
 *
 * A message in memory is one struct for all types; which fields count is told by its type (message.c has the table).
 * Values are pointed to, not owned: by an outgoing message into PaxosValues of the core, by a decoded one into the frame.
 *
 * Frame, all numbers big endian:
 *
 *	 offset	 size
 *	 0		 2	   magic 0x5150 ("QP")
 *	 2		 1	   version, PAXOS_FRAME_VERSION
 *	 3		 1	   type, PaxosMessageType
 *	 4		 4	   length of the frame, all of it
 *	 8		 …	   the type's fields in the order of the enum in message.c
 *	 end-4	 4	   CRC32C of everything before
 *
 * A ballot is u64 round, u32 node_id.  A range is u64 first, u64 last, and ranges are preceded by a u8 count.  Entries are
 * preceded by a u32 count; an entry is u8 kind, u32 origin, u64 incarnation, u64 sequence, u32 length, bytes, in a PROMISE preceded by
 * u64 slot and a ballot.  In ACCEPT and LEARN entry i is of slot first_slot + i.
 * The marks of a HEARTBEAT are preceded by a u8 count; each is u32 node id, u64 incarnation, u64 position.
 * The nodes of a VOUCH are preceded by a u8 count; each is u32 node id, u8 is_voter, u8 is_holder, u64 incarnation.
 */
#ifndef PAXOS_MESSAGE_H
#define PAXOS_MESSAGE_H

#include "paxos.h"

#define PAXOS_WIRE_MAGIC 0x5150
#define PAXOS_MAX_RANGES 64
#define PAXOS_MAX_NUMBER (UINT64_C(1) << 62)	/* no slot, round or sequence is as large; sums of two never overflow */

/* The bytes of an entry beside its value's, at most; and of a frame beside its entries. */
#define PAXOS_ENTRY_OVERHEAD_BYTES 45
#define PAXOS_FRAME_OVERHEAD_BYTES 128

/* The longest value: it must fit a frame alone. */
#define PAXOS_MAX_VALUE_BYTES (PAXOS_MAX_FRAME_BYTES - PAXOS_ENTRY_OVERHEAD_BYTES - PAXOS_FRAME_OVERHEAD_BYTES)

typedef enum PaxosMessageType
{
	/*
	 * Would you promise me `ballot`?  first_slot: my first undelivered slot.  Changes nothing at the receiver (Ongaro 2014, section
	 * 9.6).
	 */
	PAXOS_MESSAGE_PRE_VOTE = 1,
	/* ballot: of the question; flag: granted; promised, delivered_slot: mine */
	PAXOS_MESSAGE_PRE_VOTE_ANSWER,
	/* Phase 1a for every slot from first_slot on; the answer may start at resume_slot */
	PAXOS_MESSAGE_PREPARE,
	/* Phase 1b.  entries: what is accepted here from first_slot on; flag: complete; else go on at resume_slot */
	PAXOS_MESSAGE_PROMISE,
	/* ballot is refused: promised is higher, or (flag) its proposer is behind delivered_slot */
	PAXOS_MESSAGE_REFUSAL,
	/* Phase 2a.  entries from first_slot on; every slot up to chosen_slot is chosen */
	PAXOS_MESSAGE_ACCEPT,
	/*
	 * Phase 2b, and the answer to HEARTBEAT: in this ballot everything up to accepted_slot, and in `ranges`, is accepted (or known as
	 * chosen) and durable here.  round, sent_ms: of the last heartbeat; lease_ms: for so long since that arrived the sender promises no other ballot.  Without a
	 * ballot: to a teacher, only the progress counts.
	 */
	PAXOS_MESSAGE_REPORT,
	/*
	 * ballot's leader lives; every slot up to chosen_slot is chosen; flag: answer with REPORT; serves: a proposal is likely to end well;
	 * delivered_slot: what every member has delivered, as far as the leader knows (PaxosStatus.delivered_by_all); lease_ms: for so long the receiver is to promise no
	 * other ballot, 0: what it promised so is over
	 */
	PAXOS_MESSAGE_HEARTBEAT,
	/* entries from first_slot on are chosen; ballot: at least as high as any in which they were */
	PAXOS_MESSAGE_LEARN,
	/* proposals of the sender, for the leader */
	PAXOS_MESSAGE_FORWARD,
	/* number: asks the leader for a read index */
	PAXOS_MESSAGE_READ_REQUEST,
	/*
	 * number; flag: ok; read_index.  Of ballot's leader: good for a receiver that has promised nothing above ballot, as it may be the one that was missing
	 * for a quorum.  Of others, to ballot's leader: this node had promised nothing above ballot when the READ_PROBE of that number was here
	 */
	PAXOS_MESSAGE_READ_ANSWER,
	/* ballot's leader had no room for what the receiver forwarded, and has now: forward it again */
	PAXOS_MESSAGE_FORWARD_AGAIN,
	/* The slots that the receiver lacks are gone here: the first that is still held is first_slot */
	PAXOS_MESSAGE_TRIMMED,
	/*
	 * ballot's leader proposed nothing after chosen_slot, and all up to there is chosen: the receiver is to campaign now, without
	 * pre-vote (Ongaro 2014, section 3.10).  sent_ms: as a HEARTBEAT of that moment whose lease_ms is 0
	 */
	PAXOS_MESSAGE_HAND_OVER,
	/*
	 * number: have you promised anything but ballot?  READ_ANSWER says no, else there is no answer.  To ballot's leader it is a READ_REQUEST that it
	 * answers only if the asker and it are a quorum.  Needs no step of the receiver (paxos_answer_probe)
	 */
	PAXOS_MESSAGE_READ_PROBE,

	/* The rest belong to early_choice.c.  Release 1.5 does not know them. */

	/* Every slot up to first_slot is chosen once `number` of the named voters, and all named holders, have it */
	PAXOS_MESSAGE_VOUCH,
	/* To other followers: in this ballot, everything up to accepted_slot is accepted and durable here */
	PAXOS_MESSAGE_VOTE,
	/* To other followers: the sender has forwarded its proposal with the sequence `number` */
	PAXOS_MESSAGE_INTENT,
	/* The answer: reads under the sender's lease wait for the proposal `number` of origin_incarnation */
	PAXOS_MESSAGE_HOLD,
	PAXOS_MESSAGE_TYPE_END
} PaxosMessageType;

typedef struct PaxosMessageEntry
{
	PaxosSlot	slot;
	PaxosBallot ballot;			/* PROMISE only */
	PaxosValueKind kind;
	PaxosProposalId id;
	const uint8_t *bytes;
	uint32_t	length;
} PaxosMessageEntry;

typedef struct PaxosSlotRange
{
	PaxosSlot	first;
	PaxosSlot	last;
} PaxosSlotRange;

/* Up to where a node's journal is durable, as far as the sender knows, in the start that it said so. */
typedef struct PaxosDurableMark
{
	uint32_t	node_id;
	uint64_t	incarnation;
	uint64_t	position;
} PaxosDurableMark;

/* A node whose acceptance the sender of a VOUCH still waits for. */
typedef struct PaxosNamedNode
{
	uint32_t	node_id;
	bool		is_voter;		/* its vote counts toward the missing ones */
	bool		is_holder;
	uint64_t	incarnation;	/* of a holder: the one that has the grant */
} PaxosNamedNode;

struct PaxosMessage
{
	PaxosMessageType type;
	PaxosBallot ballot;
	PaxosBallot promised;
	PaxosSlot	first_slot;
	PaxosSlot	resume_slot;
	PaxosSlot	chosen_slot;
	PaxosSlot	accepted_slot;
	PaxosSlot	delivered_slot;
	uint64_t	incarnation;
	uint64_t	origin_incarnation;
	uint64_t	round;
	uint64_t	sent_ms;
	uint64_t	number;
	PaxosSlot	read_index;
	uint64_t	durable_position;	/* of the sender's journal, as its host counts */
	uint64_t	lease_ms;
	uint64_t	holder_ms;		/* the follower's clock: now (REPORT), or when the lease of its incarnation `number` ends (HEARTBEAT) */
	PaxosSlot	readers_slot;	/* HEARTBEAT: see PaxosStatus.  Unused in a REPORT */
	bool		flag;
	bool		serves;
	uint32_t	range_count;
	PaxosSlotRange ranges[PAXOS_MAX_RANGES];
	uint32_t	mark_count;
	PaxosDurableMark marks[PAXOS_MAX_MEMBERS];
	uint32_t	named_count;
	PaxosNamedNode named[PAXOS_MAX_MEMBERS];
	uint32_t	entry_count;
	const PaxosMessageEntry *entries;
};

/* Decodes into *message and entries[PAXOS_MAX_ENTRIES_PER_MESSAGE]; false: *why says what is wrong. */
extern bool message_decode(PaxosMessage *message, PaxosMessageEntry *entries, const uint8_t *frame, size_t length,
						   const char **why);

/* Of every READ_PROBE, and no other type: what can be told without decoding. */
extern bool message_is_read_probe(const uint8_t *frame, size_t length);

/* What an entry adds to a frame. */
extern size_t message_entry_size(PaxosMessageType type, uint32_t length);

#endif							/* PAXOS_MESSAGE_H */
