/*
 * large_object_changes.h
 *	  Encodes large objects as WRITESET_LARGE_OBJECT operations: for the log, for the copy to
 *	  another node, and for checksums.  tables/rows/large_object_apply.c reads them.
 *
 * An operation is u8 'B', u64 the object's OID, u8 LargeObjectStep, and then:
 *
 *	 create		text owner, text comment, u32 number of ACL items or LARGE_OBJECT_DEFAULT_ACL,
 *				for each text grantee (empty: PUBLIC), text grantor, u8 privileges, u8 grant
 *				options; u32 number of security labels, for each text provider, text label
 *	 pages		u32 page size, u32 number of pages; for each, in ascending order, u32 page
 *				number, u32 length or LARGE_OBJECT_DELETED_PAGE, the bytes
 *	 unlink		nothing
 *	 unlink all nothing; the OID is 0
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_LARGE_OBJECT_CHANGES_H
#define QUORUM_LARGE_OBJECT_CHANGES_H

#include "postgres.h"

#include "access/genam.h"
#include "access/htup.h"
#include "lib/stringinfo.h"
#include "utils/snapshot.h"

#define LARGE_OBJECT_DEFAULT_ACL PG_UINT32_MAX
#define LARGE_OBJECT_DELETED_PAGE PG_UINT32_MAX

typedef enum LargeObjectStep
{
	LARGE_OBJECT_CREATE = 'c',
	LARGE_OBJECT_PAGES = 'p',
	LARGE_OBJECT_UNLINK = 'u',
	LARGE_OBJECT_UNLINK_ALL = 'a'
} LargeObjectStep;

/* Gets one operation, which is valid until it returns. */
typedef void (*LargeObjectSink) (void *argument, const char *bytes, int length);

typedef struct LargeObjectEncoder
{
	Snapshot	snapshot;
	LargeObjectSink sink;
	void	   *argument;
	MemoryContext scratch;		/* for what reading the catalogs leaves behind */
	StringInfoData operation;
	uint32		page_count;		/* in the operation that is being filled */
} LargeObjectEncoder;

/* Without a snapshot, the encoder sees what is committed now and this transaction's changes. */
extern void large_object_encoder_begin(LargeObjectEncoder *encoder, Snapshot snapshot,
									   LargeObjectSink sink, void *argument);
extern void large_object_encoder_end(LargeObjectEncoder *encoder);

/* Returns false, and encodes nothing, if the object does not exist. */
extern bool large_object_encode_create(LargeObjectEncoder *encoder, Oid object);

/* InvalidOid stands for all objects. */
extern void large_object_encode_unlink(LargeObjectEncoder *encoder, Oid object);

/* Some rows of pg_largeobject, of one object and in ascending order; then the flush. */
extern void large_object_encode_page(LargeObjectEncoder *encoder, HeapTuple page);
extern void large_object_encode_deleted_page(LargeObjectEncoder *encoder, Oid object, int32 number);
extern void large_object_encode_flush(LargeObjectEncoder *encoder);

/* All pages of the object. */
extern void large_object_encode_contents(LargeObjectEncoder *encoder, Oid object);

/* Creation and contents of every object; returns their number. */
extern uint64 large_object_encode_all(LargeObjectEncoder *encoder);

/* The lowest OID above `after`, or InvalidOid.  Without a snapshot, as of now. */
extern Oid	large_object_next(Oid after, Snapshot snapshot);

/* An ordered scan of an object's rows in pg_largeobject. */
typedef struct LargeObjectScan
{
	Relation	table;
	Relation	index;
	SysScanDesc scan;
} LargeObjectScan;

extern void large_object_scan_begin(LargeObjectScan *pages, Oid object, int32 first_page,
									Snapshot snapshot);
extern HeapTuple large_object_scan_next(LargeObjectScan *pages);
extern void large_object_scan_end(LargeObjectScan *pages);

#endif							/* QUORUM_LARGE_OBJECT_CHANGES_H */
