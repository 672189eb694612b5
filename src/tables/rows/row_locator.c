/*
 * row_locator.c
 *	  A temporary hash index over all columns of a table; see row_locator.h.
 *
 * The table may be far larger than memory.  So only the first node of each chain is noted in memory,
 * and the nodes are in a temporary file.  A new node becomes the head of its chain, which makes
 * building a sequential write.
 *
 * Rows are hashed in the encoding in which they are replicated.  That is the same however a value
 * is stored: compressed or not, or as a composite from before its type was altered.
 *
 * Process: the apply worker, and those that apply for it.  Locks: none.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "miscadmin.h"
#include "storage/buffile.h"
#include "storage/bufmgr.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/compat.h"
#include "log/rows/writeset_row.h"
#include "tables/rows/row_locator.h"

#define BUCKETS_PER_PAGE 64
#define MIN_BUCKETS 1024
#define NO_NODE 0				/* nodes are numbered from 1 */

typedef struct ChainNode
{
	uint32		next;
	uint32		tag;			/* more bits of the row's hash */
	ItemPointerData tid;
	uint16		padding;
} ChainNode;

struct RowLocator
{
	Relation	relation;
	MemoryContext context;		/* holds this struct too */
	MemoryContext row_context;
	MemoryContextCallback on_delete;
	BufFile    *file;
	uint32		node_count;
	uint64		rebuild_at;		/* a node count */
	Size		bucket_count;
	uint32	   *heads;
};

/* Of all locators: one transaction may need one for each partition of a table. */
static Size total_buckets = 0;

static void
seek_node(RowLocator *locator, uint32 number)
{
	if (BufFileSeek(locator->file, 0, (off_t) (number - 1) * (off_t) sizeof(ChainNode), SEEK_SET) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR),
				 errmsg("could not seek in the temporary index of table \"%s\"",
						RelationGetRelationName(locator->relation))));
}

static void
read_node(RowLocator *locator, uint32 number, ChainNode *node)
{
	seek_node(locator, number);
	if (BufFileRead(locator->file, node, sizeof(ChainNode)) != sizeof(ChainNode))
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR),
				 errmsg("could not read the temporary index of table \"%s\"",
						RelationGetRelationName(locator->relation))));
}

static void
write_node(RowLocator *locator, uint32 number, ChainNode *node)
{
	seek_node(locator, number);
	BufFileWrite(locator->file, node, sizeof(ChainNode));
}

/* Returns the head of the row's chain. */
static uint32 *
find_chain(RowLocator *locator, TupleTableSlot *row, uint32 *tag)
{
	MemoryContext old_context = MemoryContextSwitchTo(locator->row_context);
	StringInfoData encoded;
	RowHash		hash;

	initStringInfo(&encoded);
	writeset_put_row(&encoded, locator->relation, row);
	hash = writeset_hash_row(locator->relation, encoded.data, (uint32) encoded.len);
	MemoryContextSwitchTo(old_context);
	MemoryContextReset(locator->row_context);
	*tag = (uint32) hash.high;
	return &locator->heads[hash.low % locator->bucket_count];
}

bool
row_locator_add(RowLocator *locator, TupleTableSlot *row)
{
	ChainNode	node = {.tid = row->tts_tid};
	uint32	   *head;

	Assert(ItemPointerIsValid(&row->tts_tid));	/* the row has been stored */
	if (locator->node_count == PG_UINT32_MAX)
		return true;			/* the caller searches the table for what is missing here */
	head = find_chain(locator, row, &node.tag);
	node.next = *head;
	*head = ++locator->node_count;
	write_node(locator, *head, &node);
	return locator->node_count < locator->rebuild_at;
}

bool
row_locator_take(RowLocator *locator, TupleTableSlot *wanted,
				 bool (*accept) (void *context, ItemPointer tid), void *context)
{
	uint32		tag;
	uint32	   *head = find_chain(locator, wanted, &tag);
	uint32		previous_number = NO_NODE;
	ChainNode	previous = {0};
	ChainNode	node;

	for (uint32 number = *head; number != NO_NODE; number = node.next)
	{
		CHECK_FOR_INTERRUPTS();
		read_node(locator, number, &node);
		if (node.tag == tag && accept(context, &node.tid))
		{
			/* Otherwise each of many equal rows would be found only after all deleted ones. */
			previous.next = node.next;
			if (previous_number == NO_NODE)
				*head = node.next;
			else
				write_node(locator, previous_number, &previous);
			return true;
		}
		previous_number = number;
		previous = node;
	}
	return false;
}

/* Also runs when the transaction aborts. */
static void
return_buckets(void *locator)
{
	Assert(total_buckets >= ((RowLocator *) locator)->bucket_count);
	total_buckets -= ((RowLocator *) locator)->bucket_count;
}

static void
allocate_buckets(RowLocator *locator)
{
	Size		pages = RelationGetNumberOfBlocks(locator->relation);
	Size		budget = (Size) maintenance_work_mem * 1024 / sizeof(uint32);
	Size		left = budget - Min(budget, total_buckets);

	/* Beyond the budget, one bucket per page still bounds the length of the chains. */
	Size		count = Max(Min(pages * BUCKETS_PER_PAGE, left), Max(pages, MIN_BUCKETS));

	locator->heads = palloc_extended(count * sizeof(uint32), MCXT_ALLOC_HUGE | MCXT_ALLOC_ZERO);
	locator->bucket_count = count;
	total_buckets += count;
	locator->on_delete.func = return_buckets;
	locator->on_delete.arg = locator;
	MemoryContextRegisterResetCallback(locator->context, &locator->on_delete);
}

RowLocator *
row_locator_build(Relation relation, MemoryContext parent)
{
	MemoryContext context = AllocSetContextCreate(parent, "quorum row locator", ALLOCSET_SMALL_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	RowLocator *locator = palloc0(sizeof(RowLocator));
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	TableScanDesc scan = begin_table_scan(relation, snapshot);
	TupleTableSlot *row = table_slot_create(relation, NULL);

	locator->relation = relation;
	locator->context = context;
	locator->row_context = AllocSetContextCreate(context, "quorum located row", ALLOCSET_DEFAULT_SIZES);
	locator->file = BufFileCreateTemp(false);
	allocate_buckets(locator);
	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		CHECK_FOR_INTERRUPTS();
		(void) row_locator_add(locator, row);
	}
	locator->rebuild_at = 4 * (uint64) Max(locator->node_count, locator->bucket_count);
	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	UnregisterSnapshot(snapshot);
	MemoryContextSwitchTo(old_context);
	return locator;
}

void
row_locator_free(RowLocator *locator)
{
	BufFileClose(locator->file);
	MemoryContextDelete(locator->context);
}
