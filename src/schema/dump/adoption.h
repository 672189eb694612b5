/*
 * adoption.h
 *	  Makes the database of a cluster's only member replicated, without sending it through the log.
 *
 * One transaction lists all tables as replicated, and its log entry has nothing but that list.  So
 * the log before the entry does not lead to the tables after it, and no other node can apply the
 * entry.  A node gets past it only by a copy, physical or logical, that contains its commit.  Such a
 * copy also has all writes that were not captured, because the transaction has waited for them.
 *
 * Creating a table's triggers needs a lock that blocks writes.  Earlier transactions may therefore
 * create them, a few at a time.  Until the adoption commits they capture nothing, and only take one
 * shared lock, by which the adoption waits for all writers at once (base/catalog/adoption_state.h).
 * Capture must begin for all tables together: otherwise the log could have half of a transaction.
 *
 * Process: client backend; the apply worker, if that backend has failed after proposing the entry.
 */
#ifndef QUORUM_ADOPTION_H
#define QUORUM_ADOPTION_H

#include "postgres.h"

#include "schema/common/ddl_record.h"

/* Waits for transactions with DDL, and keeps new ones waiting. */
extern void adoption_block_ddl(void);

/* The tables (Oid) whose rows are to be replicated and that lack working triggers. */
extern List *adoption_tables_without_triggers(void);

/* The caller holds SHARE ROW EXCLUSIVE on the table. */
extern void adoption_create_triggers(Oid relid);

/*
 * Makes the database replicated from this transaction's commit on.  The caller has blocked DDL.
 * Returns the record for the log.
 */
extern SchemaRecord *adoption_mark_database(void);

/* Applies such a record, or raises an error if this node's tables are not those of its origin. */
extern void adoption_apply(const SchemaRecord *record, uint32 origin_node);

#endif							/* QUORUM_ADOPTION_H */
