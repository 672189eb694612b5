/*
 * column_check.h
 *	  Compares the column order of a table, and of the composite types in it, with another node's.
 *
 * Checksums cover values by position, so they cannot show that two nodes have given those positions
 * different names.  Release 1.1 did that when it copied certain inheritance children.  Only system
 * catalogs are read, so the other node may run any release.  Process: client backends.
 */
#ifndef QUORUM_COLUMN_CHECK_H
#define QUORUM_COLUMN_CHECK_H

#include "postgres.h"

#include "base/catalog/table_checksum.h"
#include "transaction/remote/peer_query.h"

/*
 * NULL, or a sentence that shows the two orders.  Then *order, unless NULL, gets a hash of the peer's.
 * Another set of columns is no difference: the peer may have applied more or less DDL than this node.
 */
extern char *column_order_difference(Oid relid, PeerConnection *peer, const char *node_name, RowHash *order);

#endif							/* QUORUM_COLUMN_CHECK_H */
