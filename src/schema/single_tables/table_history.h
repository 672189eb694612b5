/*
 * table_history.h
 *	  The history of DDL on marked tables, in quorum.table_ddl.
 *
 * Each node stores a statement's record in the transaction that runs the statement.  A resync replays
 * the donor's records that its own node lacks (replica/resync/missed_ddl.c).  It can thus alter a table
 * in place, and keep the local objects that depend on it.
 */
#ifndef QUORUM_TABLE_HISTORY_H
#define QUORUM_TABLE_HISTORY_H

#include "postgres.h"

#include "schema/common/ddl_record.h"

/* False until this node's extension has been updated to 1.4. */
extern bool table_history_exists(void);

extern void table_history_store(const DdlRecord *record, uint32 origin_node);
extern bool table_history_has(uint64 change_id);

/* Reads the columns log_format and record, the latter in hexadecimal.  They may come from a peer. */
extern void table_history_read(int log_format, const char *hex, DdlRecord *record);

#endif							/* QUORUM_TABLE_HISTORY_H */
