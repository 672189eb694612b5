/*
 * acceptor_memory.c
 *	  Does this node's journal hold all that it ever promised?  Its peers tell, before its first vote.  Process: consensus worker.
 *
 * The other half is base/node/acceptor_mark.h: what this node remembers of its peers' journals, told by their messages and kept in its own journal.
 *
 * A voter is silent before as many other voters have let it in as it needs for a quorum: each compares what this node's recovery found with the
 * mark that it keeps.  It could not do anything without them anyhow, so that costs nothing but the handshakes.  A silent node votes for nothing, but it
 * learns what is chosen: of the voters that it knows most may have been replaced while it was away, and only the log tells it by whom.  Whenever any
 * voter refuses it, then or later, it steps aside for good: its worker closes its links and does nothing any more.
 *
 * What this cannot notice: a loss that only nodes which are down know of.  Marks are passed on with each heartbeat, so that is what was made durable
 * within a heartbeat interval before the leader went down, too.
 *
 * Must never: let the core say anything that counts before that, or let it go on after a refusal.  Locks: QuorumShmem->lock inside the functions it calls.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "nodes/pg_list.h"
#include "pgstat.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"

#include "base/node/acceptor_mark.h"
#include "consensus/published_state.h"
#include "consensus/transport/transport.h"
#include "consensus/worker_internal.h"
#include "ipc/positions/database_positions.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_round.h"
#include "ipc/status/node_problems.h"

#define NOTE_INTERVAL_MS 1000	/* the marks in the journal are at most this much older than those in memory */
#define SILENT_WAIT_MS 1000		/* only a longer wait for the peers is worth a word in the status */

/* Those that let this start in, and whether the link to them is still up. */
typedef struct Confirmation
{
	uint32		node_id;
	bool		link_up;
} Confirmation;

static Confirmation confirmations[QUORUM_MAX_MEMBERS];
static int	confirmation_count = 0;
static char *refusal = NULL;
static char refuser_name[NAMEDATALEN];
static List *mistaken = NIL;		/* ids of nodes that refused this one when they did not vote yet */

static AcceptorMark noted[QUORUM_MAX_MEMBERS];	/* of status->peers[i], as last given to acceptor_mark_note */
static uint64 written_generation = 0;
static uint64 note_written_ms = 0;

void
memory_restore(void)
{
	uint32_t	length;
	const uint8 *note = journal_note(worker.journal, &length);

	if (note != NULL && !acceptor_marks_decode(note, length))
		ereport(FATAL,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the journal's note about the other members is malformed"),
				 errhint("Remove this node and join it again as a new node.")));
	written_generation = acceptor_marks_generation();
	acceptor_marks_set_known(true);
}

/* ---- of the peers ---- */

void
memory_note_peers(const PaxosStatus *status)
{
	for (uint32 p = 0; p < status->peer_count; p++)
	{
		const PaxosPeerStatus *peer = &status->peers[p];

		if (noted[p].node_id == peer->node_id && noted[p].start_count == peer->durable_incarnation &&
			noted[p].durable_position == peer->durable_position)
			continue;
		noted[p].node_id = peer->node_id;
		noted[p].start_count = peer->durable_incarnation;
		noted[p].durable_position = peer->durable_position;
		acceptor_mark_note(peer->node_id, peer->durable_incarnation, peer->durable_position);
	}
}

/* With the next sync, once in a while: a promise that a peer made long ago is then known here after any crash. */
void
memory_write_note(void)
{
	uint64		now_ms = worker_now_ms();
	uint64		generation;
	StringInfoData bytes;

	if (now_ms < note_written_ms + NOTE_INTERVAL_MS)
		return;
	generation = acceptor_marks_generation();
	if (generation == written_generation)
		return;
	initStringInfo(&bytes);
	acceptor_marks_encode(&bytes);
	journal_append_note(worker.journal, (const uint8_t *) bytes.data, (uint32_t) bytes.len);
	pfree(bytes.data);
	worker.must_sync = true;
	written_generation = generation;
	note_written_ms = now_ms;
}

/* ---- of this node ---- */

/* The statement, with this node's name in it. */
static char *
how_to_rejoin(void)
{
	NodeIdentity identity;

	shmem_get_identity(&identity);
	return psprintf("CALL quorum.rejoin_cluster('%s', ...) here, which keeps the rows that still match and "
					"DELETES all others", identity.node_name);
}

/*
 * Whatever is in the tables was durable in the journal first.  If the tables are ahead of it, the journal has forgotten what this node
 * had promised, and a vote could contradict it (P8): the node takes no part.  So the position row has to be known before the first vote.
 */
void
memory_check_tables(const IdentityFile *identity)
{
	PaxosStatus status;
	uint64		applied_index;

	while (!turn_is_initialised())
		worker_wait_a_moment();
	paxos_status(worker.core, worker_now_ms(), &status);
	applied_index = Max(turn_applied_index(), highest_position_at_start());
	if (applied_index <= status.accepted_slot)
		return;

	/* They were copied from another node, and what is between is still to be learned. */
	if (applied_index <= pg_atomic_read_u64(&QuorumShmem->copied_index))
		return;

	/* An instance made from another node's backup joined with tables of before it was a member; it has promised nothing then. */
	if (applied_index <= identity->config_slot)
		return;
	node_problem_set(PROBLEM_LOST_STATE, "the journal has lost entries that are in the tables");
	shmem_set_last_error(psprintf("the journal has lost entries that are in the tables: this node takes "
								  "no part in the consensus. To rejoin: %s.", how_to_rejoin()));
	ereport(LOG,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("the journal has lost entries that are in the tables: this node takes no part in the consensus"),
			 errdetail("The tables are at log index %llu, the journal ends with %llu.",
					   (unsigned long long) applied_index, (unsigned long long) status.accepted_slot),
			 errhint("The disk lost synced writes, or the journal is an old copy. Join as a new node: %s.", how_to_rejoin())));
	for (;;)
		worker_wait_a_moment();
}

static Confirmation *
confirmation_of(uint32 node_id)
{
	for (int i = 0; i < confirmation_count; i++)
		if (confirmations[i].node_id == node_id)
			return &confirmations[i];
	return NULL;
}

/* A link that is up says that this node was let in at its other end. */
void
memory_note_link(uint32 node_id, bool up)
{
	Confirmation *confirmation = confirmation_of(node_id);

	if (confirmation == NULL && up && confirmation_count < QUORUM_MAX_MEMBERS)
	{
		confirmation = &confirmations[confirmation_count++];
		confirmation->node_id = node_id;
	}
	if (confirmation != NULL)
		confirmation->link_up = up;
}

bool
memory_link_is_up(uint32 node_id)
{
	const Confirmation *confirmation = confirmation_of(node_id);

	return confirmation != NULL && confirmation->link_up;
}

/*
 * A node that does not vote has its marks from the voters, who say the same if it is true.  Once they have let this node in, the other one is mistaken, as
 * version 1.0 is that was in another cluster before; and still is when it votes.
 */
static bool
is_mistaken(uint32 node_id)
{
	MemoryContext old_context;

	if (list_member_int(mistaken, (int) node_id))
		return true;
	if (members_word_counts(node_id))
		return false;
	if (paxos_is_silent(worker.core))
		return true;			/* so far: it will say it again */
	old_context = MemoryContextSwitchTo(TopMemoryContext);
	mistaken = lappend_int(mistaken, (int) node_id);
	MemoryContextSwitchTo(old_context);
	return true;
}

/* Called back from within the transport, so it only takes note. */
void
memory_refused(uint32 node_id, const char *why)
{
	if (refusal != NULL || is_mistaken(node_id))
		return;
	shmem_member_name(node_id, refuser_name, NAMEDATALEN);
	refusal = MemoryContextStrdup(TopMemoryContext,
								  psprintf("this node has lost durable state, according to node \"%s\": %s", refuser_name, why));
}

static int
missing_confirmations(void)
{
	int			voters = 0;
	int			confirmed = 0;
	bool		is_voter = false;

	for (int i = 0; i < worker.config.member_count; i++)
	{
		const MemberConfigItem *member = &worker.config.members[i];

		if (!member->is_voter)
			continue;
		voters++;
		is_voter |= member->node_id == worker.journal_identity.node_id;
		confirmed += confirmation_of(member->node_id) != NULL ? 1 : 0;
	}
	return is_voter ? Max(voters / 2 - confirmed, 0) : 0;
}

/* It does not vote, lead or serve; local reads go on.  Only a new identity ends this: the postmaster's restart of the worker looks for one. */
static void
step_aside(void)
{
	/* The loop's own handler leaves the end to the loop, which is over. */
	pqsignal(SIGTERM, die);
	if (ShutdownRequestPending)
		proc_exit(0);
	published_state_withdraw();
	transport_shutdown();
	pg_atomic_write_u32(&QuorumShmem->may_write, 0);
	read_round_note_quorum(false);
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	QuorumShmem->status.role = NODE_STOPPED;
	QuorumShmem->status.has_quorum = false;
	QuorumShmem->status.leader_id = 0;
	LWLockRelease(QuorumShmem->lock);
	node_problem_set(PROBLEM_LOST_STATE, psprintf("node \"%s\" has seen a later state of its journal", refuser_name));
	shmem_set_last_error(psprintf("%s To rejoin: %s.", refusal, how_to_rejoin()));
	ereport(LOG,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("%s", refusal),
			 errdetail("This node takes no part in the consensus any more; its vote could contradict its own promises."),
			 errhint("The disk lost synced writes, the node was restored from a backup, or a copy of it "
					 "runs elsewhere. Join as a new node: %s.", how_to_rejoin())));
	for (;;)
		worker_wait_a_moment();
}

void
memory_check(void)
{
	if (refusal != NULL)
		step_aside();
}

static char *
waiting_text(int missing)
{
	return psprintf("waits until %d more of the other voters can be asked whether this node's journal is complete", missing);
}

/*
 * Once in each turn.  Also of a node that was removed: those who have not heard of it may still need its acceptor, and it must not have
 * forgotten anything either.  The configuration may change meanwhile: the log says so to a silent node, too.
 */
void
memory_look_for_confirmation(void)
{
	static char *told = NULL;
	static uint64 begun_ms = 0;
	int			missing;

	if (!paxos_is_silent(worker.core))
		return;
	missing = missing_confirmations();
	if (missing == 0)
	{
		paxos_set_silent(worker.core, false);
		if (told != NULL)
			shmem_withdraw_error(ERROR_OF_CONSENSUS, told);
		return;
	}
	if (begun_ms == 0)
		begun_ms = worker_now_ms();
	if (told == NULL && pg_atomic_read_u32(&QuorumShmem->removed) == 0 && worker_now_ms() >= begun_ms + SILENT_WAIT_MS)
	{
		told = MemoryContextStrdup(TopMemoryContext, waiting_text(missing));
		shmem_set_last_error(told);
	}
}
