/*
 * service_tables.h
 *	  The tables of the coordination services (docs/COORDINATION.md).  They belong to the extension,
 *	  and are replicated like any others from the first use of the services.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_SERVICE_TABLES_H
#define QUORUM_SERVICE_TABLES_H

#include "postgres.h"

#include "utils/relcache.h"

typedef enum ServiceTable
{
	SERVICE_LEASE,				/* locks */
	SERVICE_LEASE_KEEPER,		/* nodes that renew their sessions' locks */
	SERVICE_MESSAGE,
	SERVICE_SETTING,
	SERVICE_RULE,				/* access rules for names */
	SERVICE_TOKEN,				/* outcomes of idempotency keys (log/entries/token_rows.h) */

	/* These come with extension 1.2.  Each is replicated when its own feature is first used. */
	SERVICE_SLOT,				/* cluster slots (cdc/slots/slot_catalog.h) */
	SERVICE_NODE_SLOT,
	SERVICE_CONFIG,				/* extension 1.3 (replica/config/stored_config.h) */
	SERVICE_TABLE_COUNT			/* also means "not a service table" */
} ServiceTable;

/* The first ones, which the services worker replicates together. */
#define COORDINATION_TABLE_COUNT (SERVICE_TOKEN + 1)

extern const char *const service_table_names[SERVICE_TABLE_COUNT];	/* in the schema quorum */

extern ServiceTable service_table_of(Relation relation);

/* Returns InvalidOid if this node's version of the extension lacks the table. */
extern Oid	service_table_relid(ServiceTable table);

extern bool service_table_is_replicated(ServiceTable table);

/* All tables of the coordination services are replicated here. */
extern bool service_tables_are_ready(void);

/* ---- columns, as attribute numbers ---- */

typedef enum LeaseColumn
{
	LEASE_NAME = 1,
	LEASE_TOKEN,
	LEASE_RENEWED,				/* the log index from which its age is measured */
	LEASE_TTL_MS,				/* NULL: held for the life of the session below */
	LEASE_DATA,
	LEASE_NODE_ID,
	LEASE_SERVER_START,
	LEASE_PID,
	LEASE_SESSION_START,
	LEASE_COLUMNS = LEASE_SESSION_START
} LeaseColumn;

typedef enum LeaseKeeperColumn
{
	LEASE_KEEPER_NODE_ID = 1,
	LEASE_KEEPER_SERVER_START,
	LEASE_KEEPER_RENEWED
} LeaseKeeperColumn;

typedef enum MessageColumn
{
	MESSAGE_QUEUE = 1,
	MESSAGE_ID,
	MESSAGE_STATE,
	MESSAGE_PRIORITY,
	MESSAGE_SENT,
	MESSAGE_NOT_BEFORE,
	MESSAGE_TOKEN,
	MESSAGE_RENEWED,
	MESSAGE_TTL_MS,
	MESSAGE_ATTEMPT,
	MESSAGE_MAX_ATTEMPTS,
	MESSAGE_BODY,
	MESSAGE_COLUMNS = MESSAGE_BODY
} MessageColumn;

typedef enum RuleColumn
{
	RULE_PREFIX = 1,
	RULE_ROLE
} RuleColumn;

#define SETTING_KEY 1
#define SETTING_VERSION 3

typedef enum TokenColumn
{
	TOKEN_HASH = 1,
	TOKEN_LOG_INDEX,
	TOKEN_OWNER,
	TOKEN_IS_COMMITTED,
	TOKEN_COLUMNS = TOKEN_IS_COMMITTED
} TokenColumn;

/* A dump has the rows of the services under this name; see extension/install/dump.sql. */
#define SERVICE_DUMP_TABLE "service_dump"

#endif							/* QUORUM_SERVICE_TABLES_H */
