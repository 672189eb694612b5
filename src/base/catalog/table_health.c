/*
 * table_health.c
 *	  Checks of replicated tables and what they say about this node's copies.
 *
 * Process: the apply worker writes, client backends and the check worker read.
 *
 * A node whose copy differs from that of a majority of the voters says so and steps aside, for that is what it can know by itself:
 * nobody else has to be trusted or reached.  It serves no rows of the table, takes no writes and does not lead.  It goes on
 * applying the log, so that only what differs has to be repaired; and its acceptor goes on voting: what it votes on are entries of
 * the log, which its journal holds whole, not rows.
 *
 * Invariants
 *	 1. A check says something about this copy only if it is newer than the last one that found it equal, and than the last repair.
 *	 2. Only a check ends the quarantine of a table that stays replicated.
 *	 3. The state is written in the transaction of the log entry that it follows from: after a crash it follows from it again.
 *
 * Locks: those of the statements.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "base/catalog/own_database.h"
#include "base/catalog/quarantine_count.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/table_health.h"
#include "base/node/shmem.h"
#include "base/util/run_sql.h"

#define CHECKS_KEPT 8			/* per table */

static bool must_publish = false;

/* ---- statements, as the bootstrap superuser ---- */

static SqlResult
query(const char *sql)
{
	return sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER});
}

/* Returns the number of rows that it touched. */
static uint64
run(const char *sql)
{
	return query(sql).processed;
}

/* ---- checks and their results ---- */

void
table_check_note(uint64 index, uint64 table_id, uint32 node_id)
{
	long long	table = (long long) table_id;

	run(psprintf("INSERT INTO quorum.table_check (check_index, table_id, node_id) VALUES (%lld, %lld, %u)",
				 (long long) index, table, node_id));
	run(psprintf("WITH old AS (DELETE FROM quorum.table_check WHERE table_id = %lld AND check_index NOT IN"
				 " (SELECT check_index FROM quorum.table_check WHERE table_id = %lld ORDER BY check_index DESC LIMIT %d)"
				 " RETURNING check_index) DELETE FROM quorum.check_result r USING old WHERE r.check_index = old.check_index",
				 table, table, CHECKS_KEPT));
}

bool
table_check_note_result(uint64 index, uint64 table_id, uint32 node_id, CheckOutcome outcome, const TableSum *sum)
{
	return run(psprintf("INSERT INTO quorum.check_result (check_index, node_id, outcome, row_count, checksum)"
						" SELECT check_index, %u, '%c', %lld, '%016llx%016llx' FROM quorum.table_check"
						" WHERE check_index = %lld AND table_id = %lld ON CONFLICT DO NOTHING",
						node_id, (char) outcome, (long long) sum->row_count, (unsigned long long) sum->hash.high,
						(unsigned long long) sum->hash.low, (long long) index, (long long) table_id)) == 1;
}

/* From the hexadecimal form. */
static void
parse_checksum(const char *text, RowHash *hash)
{
	char		half[17];

	strlcpy(half, text, sizeof(half));
	hash->high = strtou64(half, NULL, 16);
	hash->low = strlen(text) > 16 ? strtou64(text + 16, NULL, 16) : 0;
}

static bool
is_voter(const NodeStatus *status, uint32 node_id)
{
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].node_id == node_id)
			return status->members[i].is_voter;
	return false;
}

int
table_check_results(uint64 index, NodeCheck *checks, int capacity)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	Oid			type = INT8OID;
	Datum		value = Int64GetDatum((int64) index);
	SqlResult	result;
	int			count = 0;

	shmem_get_status(status);
	result = sql_execute("SELECT node_id, outcome, row_count, checksum FROM quorum.check_result"
						 " WHERE check_index = $1",
						 (SqlOptions) {.flags = SQL_AS_SUPERUSER, .parameters = {1, &type, &value}});
	for (uint64 i = 0; i < result.row_count && count < capacity; i++)
	{
		NodeCheck  *check = &checks[count++];

		check->node_id = (uint32) sql_number(&result, i, 0);
		check->is_voter = is_voter(status, check->node_id);
		check->outcome = (CheckOutcome) sql_text(&result, i, 1)[0];
		check->sum.row_count = sql_number(&result, i, 2);
		parse_checksum(sql_text(&result, i, 3), &check->sum.hash);
	}
	sql_result_free(&result);	/* quorum.verify() polls this function */
	pfree(status);
	return count;
}

static int
quorum_size_now(void)
{
	int			quorum_size;

	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	quorum_size = QuorumShmem->status.quorum_size;
	LWLockRelease(QuorumShmem->lock);
	return quorum_size;
}

uint64
table_check_last_agreed(uint64 table_id, NodeCheck *checks, int capacity, int *count, TableSum *agreed)
{
	SqlResult	indexes = query(psprintf("SELECT check_index FROM quorum.table_check"
										 " WHERE table_id = %lld ORDER BY check_index DESC",
										 (long long) table_id));

	for (uint64 i = 0; i < Min(indexes.row_count, CHECKS_KEPT); i++)
	{
		uint64		index = sql_number(&indexes, i, 0);

		*count = table_check_results(index, checks, capacity);
		if (check_majority(checks, *count, quorum_size_now(), agreed))
			return index;
	}
	return 0;
}

/* ---- this node's copies ---- */

static void
quarantine(uint64 index, uint64 table_id)
{
	const char *reason = "its rows differ from those of a majority of the nodes";

	if (run(psprintf("INSERT INTO quorum.table_health AS h (table_id, quarantined_index, quarantined_at, reason) VALUES (%lld, %lld, now(), %s)"
					 " ON CONFLICT (table_id) DO UPDATE SET quarantined_index = excluded.quarantined_index,"
					 " quarantined_at = coalesce(h.quarantined_at, now()), reason = excluded.reason"
					 " WHERE coalesce(h.verified_index, 0) < excluded.quarantined_index"
					 " AND coalesce(h.quarantined_index, 0) < excluded.quarantined_index",
					 (long long) table_id, (long long) index, quote_literal_cstr(reason))) == 0)
		return;
	replicated_tables_invalidate();
	table_health_publish();
	ereport(LOG,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("a replicated table is quarantined on this node: its rows differ from those of a majority of the nodes"),
			 errdetail("Table number %llu, found by the check at log index %llu.", (unsigned long long) table_id, (unsigned long long) index),
			 errhint("The majority can be wrong. Review quorum.diverging_keys() and save the rows that you "
					 "need, before quorum.repair() on this node replaces them with the majority's.")));
}

static void
acquit(uint64 index, uint64 table_id)
{
	bool		was_quarantined = replicated_table_by_id(table_id)->quarantined_index != 0;

	if (run(psprintf("INSERT INTO quorum.table_health AS h (table_id, verified_index) VALUES (%lld, %lld)"
					 " ON CONFLICT (table_id) DO UPDATE SET verified_index = excluded.verified_index, quarantined_index = NULL,"
					 " quarantined_at = NULL, reason = NULL"
					 " WHERE coalesce(h.verified_index, 0) < excluded.verified_index"
					 " AND coalesce(h.quarantined_index, 0) < excluded.verified_index",
					 (long long) table_id, (long long) index)) == 0 || !was_quarantined)
		return;
	replicated_tables_invalidate();
	table_health_publish_at_commit();
	ereport(LOG,
			(errmsg("a replicated table is not quarantined any more: the check at log index %llu found its rows equal",
					(unsigned long long) index)));
}

void
table_health_judge(uint64 index, uint64 table_id, uint32 own_node_id)
{
	NodeCheck	checks[QUORUM_MAX_MEMBERS];
	int			count = table_check_results(index, checks, QUORUM_MAX_MEMBERS);

	if (replicated_table_by_id(table_id) == NULL)
		return;					/* unreplicated meanwhile */
	switch (check_verdict(checks, count, quorum_size_now(), own_node_id))
	{
		case CHECK_DIFFERS:
			quarantine(index, table_id);
			break;
		case CHECK_MATCHES:
			acquit(index, table_id);
			break;
		case CHECK_UNDECIDED:
			break;
	}
}

void
table_health_note_repaired(uint64 index, uint64 table_id)
{
	run(psprintf("INSERT INTO quorum.table_health AS h (table_id, verified_index) VALUES (%lld, %lld)"
				 " ON CONFLICT (table_id) DO UPDATE SET verified_index = greatest(h.verified_index, excluded.verified_index)",
				 (long long) table_id, (long long) index));
}

void
table_health_publish(void)
{
	SqlResult	result;
	uint64		count;
	char	   *text = NULL;

	result = query("SELECT count(*), string_agg(format('table %I.%I: %s (check at log index %s)', schema_name, table_name, reason, quarantined_index), '; '"
				   " ORDER BY quarantined_index) FROM quorum.table_health JOIN quorum.replicated_table USING (table_id) WHERE quarantined_index IS NOT NULL");
	count = sql_number(&result, 0, 0);
	text = sql_text(&result, 0, 1);
	if (text != NULL && OidIsValid(own_tagged_database()))
		text = psprintf("in database \"%s\": %s", get_database_name(MyDatabaseId), text);
	quarantine_count_set((uint32) count, text);
	sql_result_free(&result);
}

void
table_health_publish_at_commit(void)
{
	must_publish = true;
}

pg_attribute_hot void
table_health_xact(XactEvent event)
{
	if (must_publish && event == XACT_EVENT_PRE_COMMIT)
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		table_health_publish();
		PopActiveSnapshot();
	}
	must_publish = false;
}
