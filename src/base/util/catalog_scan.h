/*
 * catalog_scan.h
 *	  Reads rows of a system catalog without the catalog caches.
 *
 * The results are copies in the current memory context, so a scan that may find very many rows is
 * better written as a loop.  A NULL snapshot gives the current rows.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_CATALOG_SCAN_H
#define QUORUM_CATALOG_SCAN_H

#include "postgres.h"

#include "access/htup.h"
#include "access/skey.h"
#include "catalog/objectaddress.h"
#include "nodes/pg_list.h"
#include "utils/snapshot.h"

/* Returns a list of HeapTuple, in the order of the index.  Without one, it reads the whole catalog. */
extern List *catalog_scan(Oid catalog, Oid index, Snapshot snapshot, int key_count, ScanKey keys);

/* The rows that have this OID in a column. */
extern List *catalog_scan_by_oid(Oid catalog, Oid index, Snapshot snapshot, AttrNumber column, Oid value);

/* The row of an object, or NULL. */
extern HeapTuple catalog_scan_object(Oid catalog, Oid object, Snapshot snapshot);

/* The rows of pg_depend that say what an object, or any of its columns, depends on. */
extern List *catalog_scan_dependencies(const ObjectAddress *object, Snapshot snapshot);

/* Those that say what depends on an object, or on any of its columns. */
extern List *catalog_scan_dependents(Oid class_id, Oid object_id);

/*
 * A new, registered snapshot of what is committed now.  It shows the catalogs as if the current
 * transaction had done nothing, which is the state in which a replica begins to replay it.
 */
extern Snapshot snapshot_without_own_changes(void);

/* The relation itself and, if it is partitioned, its partitions at all levels.  Takes no locks. */
extern List *relation_with_partitions(Oid relid);

/* pg_class.relfilenode, or InvalidOid if the relation has been dropped. */
extern Oid	relation_file_number(Oid relid);

#endif							/* QUORUM_CATALOG_SCAN_H */
