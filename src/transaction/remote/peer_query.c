/*
 * peer_query.c
 *	  One query on another server, asked by a client backend over libpq.
 *
 * Runs in client backends, for the cluster functions.  Must never block in libpq: a peer that does not answer is the very thing that
 * these functions are asked to find out, and their caller must be able to cancel them.
 *
 * Invariants
 *	 1. Each wait is on the socket, the latch, the postmaster's death and a deadline.
 *	 2. A PGconn is freed with the memory context that it was made in, and its file descriptor is accounted for until then.
 *	 3. A connection is in libpq's pipeline mode while it awaits an answer to peer_send() and its variants.  Each query
 *		has its own synchronization point, so the other server treats it as if it had come alone.
 *
 * Takes no locks.
 */
#include "postgres.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include "commands/dbcommands.h"
#include "lib/ilist.h"
#include "libpq-fe.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/fd.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "base/catalog/instance.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/conninfo.h"
#include "base/util/fixed_settings.h"
#include "base/util/login_errors.h"
#include "base/util/monotonic_clock.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "ipc/status/known_nodes.h"
#include "transaction/remote/peer_address.h"
#include "transaction/remote/peer_query.h"

/* A query that was sent, and whose answer nobody has taken yet. */
typedef struct SentQuery
{
	char	   *key;			/* see key_of(); NULL unless it was sent ahead */
	bool		is_command;		/* nobody will take the answer */
	bool		is_answered;
	PGresult   *result;
} SentQuery;

struct PeerConnection
{
	PGconn	   *conn;			/* NULL once closed */
	char	   *target;
	int			query_timeout_ms;
	PostgresPollingStatusType login;	/* what the attempt to connect waits for, or its end */
	char	   *lookup_failure; /* why its host has no address, or NULL */
	bool		was_accepted;	/* something listens at the address */
	char	   *copied;			/* libpq's buffer with the message that was returned last, or NULL */
	List	   *sent;			/* SentQuery, oldest first */
	bool		has_failed;		/* one of them could not be sent */
	char	   *kept_as;		/* its conninfo after peer_keep(), else NULL */
	bool		is_in_use;		/* if it is kept */
	dlist_node	kept_node;
	MemoryContextCallback on_reset;
};

static dlist_head kept_connections = DLIST_STATIC_INIT(kept_connections);
static bool (*must_give_up) (void) = NULL;

/* The other server's notices are about itself; they would only confuse here. */
static void
ignore_notice(void *argument, const char *message)
{
}

static void
forget_answers(PeerConnection *peer)
{
	ListCell   *cell;

	foreach(cell, peer->sent)
		PQclear(((SentQuery *) lfirst(cell))->result);
	peer->sent = NIL;
}

static void
disconnect(void *argument)
{
	PeerConnection *peer = argument;

	if (peer->conn == NULL)
		return;
	if (peer->kept_as != NULL)
		dlist_delete(&peer->kept_node);
	forget_answers(peer);
	PQfreemem(peer->copied);
	peer->copied = NULL;
	PQfinish(peer->conn);
	peer->conn = NULL;
	ReleaseExternalFD();
}

void
peer_close(PeerConnection *peer)
{
	if (peer->kept_as == NULL || PQpipelineStatus(peer->conn) != PQ_PIPELINE_OFF)
		disconnect(peer);
	forget_answers(peer);
	peer->is_in_use = false;
}

void
peer_send_last(PeerConnection *peer, const char *sql)
{
	if (peer->conn != NULL)
		(void) PQsendQuery(peer->conn, sql);
}

/* Takes what has come so far.  False: more is to come. */
static bool
take_results(PeerConnection *peer)
{
	while (!PQisBusy(peer->conn))
	{
		PGresult   *result = PQgetResult(peer->conn);

		if (result == NULL)
			return true;
		PQclear(result);
	}
	return false;
}

bool
peer_has_answered(PeerConnection *peer, int64 deadline)
{
	int64		left_us;

	while (!take_results(peer))
	{
		struct pollfd socket = {PQsocket(peer->conn), POLLIN, 0};

		if ((left_us = deadline - monotonic_us()) <= 0 || (poll(&socket, 1, (int) (left_us / 1000) + 1) < 0 && errno != EINTR) || !PQconsumeInput(peer->conn))
			return false;
	}
	return PQtransactionStatus(peer->conn) == PQTRANS_IDLE;
}

bool
peer_is_idle(PeerConnection *peer)
{
	struct pollfd socket = {PQsocket(peer->conn), POLLIN, 0};

	return PQtransactionStatus(peer->conn) == PQTRANS_IDLE && poll(&socket, 1, 0) == 0;
}

int
peer_socket(PeerConnection *peer)
{
	return PQsocket(peer->conn);
}

bool
peer_is_in_transaction(PeerConnection *peer)
{
	return peer->conn != NULL && PQtransactionStatus(peer->conn) == PQTRANS_INTRANS;
}

const char *
peer_user(PeerConnection *peer)
{
	return PQuser(peer->conn);
}

int
peer_major_version(PeerConnection *peer)
{
	return PQserverVersion(peer->conn) / 10000;
}

char *
peer_password(PeerConnection *peer)
{
	return PQconnectionUsedPassword(peer->conn) ? pstrdup(PQpass(peer->conn)) : NULL;
}

/*
 * Waits for one of the socket events, at most until the deadline.  False: the deadline has passed.
 */
static bool
wait_for_socket(PeerConnection *peer, int socket_events, Deadline deadline)
{
	for (;;)
	{
		long		left_ms = ms_until(deadline);
		int			events;

		if (left_ms <= 0 || (must_give_up != NULL && must_give_up()))
			return false;
		events = WaitLatchOrSocket(MyLatch, socket_events | WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
								   PQsocket(peer->conn), left_ms, quorum_wait(WAIT_OTHER_NODE));
		if (events & WL_LATCH_SET)
		{
			ResetLatch(MyLatch);
			CHECK_FOR_INTERRUPTS();
		}
		if (events & socket_events)
			return true;
	}
}

void
peer_give_up_when(bool (*condition) (void))
{
	must_give_up = condition;
}

void
peer_set_query_timeout(PeerConnection *peer, int timeout_ms)
{
	peer->query_timeout_ms = timeout_ms;
}

/* Waits until one of the attempts can go on, and advances it.  Returns false if none is under way. */
static bool
advance_logins(const List *peers, long timeout_ms)
{
	WaitEventSet *set = create_wait_event_set(list_length(peers) + 2);
	WaitEvent	event = {0};
	bool		is_under_way = false;
	ListCell   *cell;

	/* libpq may change the socket at each step, so the set cannot be kept. */
	AddWaitEventToSet(set, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(set, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
	foreach(cell, peers)
	{
		PeerConnection *peer = lfirst(cell);

		if (peer->login != PGRES_POLLING_READING && peer->login != PGRES_POLLING_WRITING)
			continue;
		AddWaitEventToSet(set, peer->login == PGRES_POLLING_READING ? WL_SOCKET_READABLE : WL_SOCKET_WRITEABLE,
						  PQsocket(peer->conn), NULL, peer);
		is_under_way = true;
	}
	if (is_under_way)
		(void) WaitEventSetWait(set, timeout_ms, &event, 1, quorum_wait(WAIT_OTHER_NODE));
	FreeWaitEventSet(set);
	if (event.events & WL_LATCH_SET)
	{
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
	else if (event.user_data != NULL)
	{
		PeerConnection *peer = event.user_data;

		peer->was_accepted |= PQstatus(peer->conn) != CONNECTION_STARTED;
		peer->login = PQconnectPoll(peer->conn);
	}
	return is_under_way;
}

void
peer_await_logins(const List *peers, int timeout_ms)
{
	Deadline	deadline = deadline_in_ms(timeout_ms);

	while (!deadline_has_passed(deadline) && (must_give_up == NULL || !must_give_up()) &&
		   advance_logins(peers, ms_until(deadline)))
		continue;
}

char *
peer_login_failure(PeerConnection *peer, int timeout_ms)
{
	if (peer->login == PGRES_POLLING_FAILED)
		return peer->lookup_failure != NULL ? peer->lookup_failure : pchomp(PQerrorMessage(peer->conn));
	return peer->login == PGRES_POLLING_OK ? NULL : psprintf("No answer within %d seconds.", timeout_ms / 1000);
}

/* Drives the connection attempt to its end; NULL if it is established, else why it is not. */
static char *
finish_connecting(PeerConnection *peer, int timeout_ms)
{
	peer_await_logins(list_make1(peer), timeout_ms);
	return peer_login_failure(peer, timeout_ms);
}

/*
 * Begins the attempt; whoever looks at the other server's pg_stat_activity shall see who we are.  What stands behind the conninfo overrides it: nothing that it says
 * changes what our queries mean there.
 */
static PGconn *
start_connecting(const char *conninfo, const char *user, const char *database, const PeerAddress *address,
				 const char *password)
{
	NodeIdentity identity;

	/*
	 * A member's conninfo names quorum.database.  Between that and another database there may be no
	 * conversion of encodings.
	 */
	bool		is_same_database = (database == NULL) == in_home_database();
	const char *encoding = is_same_database ? GetDatabaseEncodingName() : "SQL_ASCII";

	/* libpq expands only the first dbname, and ignores a keyword whose value is NULL. */
	const char *keywords[] = {"password", "dbname", "application_name", "client_encoding", "options", "user",
							  "dbname", "host", "hostaddr", "port", NULL};
	const char *values[] = {password, conninfo, NULL, encoding, fixed_settings_of_connection(), user,
							database, address->hosts, address->addresses, address->ports, NULL};

	shmem_get_identity(&identity);
	values[2] = psprintf("pg_quorum %s admin", identity.node_id != 0 ? identity.node_name : "-");
	return PQconnectStartParams(keywords, values, true);
}

static PeerConnection *
create_connection(const char *conninfo, const char *user, const char *database, const char *target)
{
	PeerConnection *peer = palloc0(sizeof(PeerConnection));
	PeerAddress address = peer_address_resolve(conninfo, PEER_CONNECT_TIMEOUT_MS, must_give_up);
	const char *password = peer_address_password(conninfo, user);

	peer->lookup_failure = address.failure;
	peer->target = pstrdup(target);
	peer->query_timeout_ms = PEER_QUERY_TIMEOUT_MS;
	peer->on_reset.func = disconnect;
	peer->on_reset.arg = peer;
	if (!AcquireExternalFD())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
				 errmsg("could not connect to %s", target),
				 errdetail("There are too many open files on the local server."),
				 errhint("Raise the server's max_files_per_process and the operating system's limit.")));
	peer->conn = start_connecting(conninfo, user, database, &address, password);
	if (peer->conn == NULL)
	{
		ReleaseExternalFD();
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	}
	MemoryContextRegisterResetCallback(CurrentMemoryContext, &peer->on_reset);
	PQsetNoticeProcessor(peer->conn, ignore_notice, NULL);
	peer->login = PQstatus(peer->conn) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING;
	return peer;
}

/* NULL stands for the database of the conninfo. */
static const char *
same_database(void)
{
	return own_database_tag() != 0 ? get_database_name(MyDatabaseId) : NULL;
}

PeerConnection *
peer_begin_login(const char *conninfo, const char *target)
{
	return create_connection(conninfo, NULL, same_database(), target);
}

/* A wrong role, password, privilege, database, option or protocol. */
static bool
is_fault_of_client(int refusal)
{
	int			category = ERRCODE_TO_CATEGORY(refusal);

	return category == ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION ||
		category == ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION ||
		category == ERRCODE_INVALID_CATALOG_NAME || category == ERRCODE_DATA_EXCEPTION ||
		category == ERRCODE_CONNECTION_EXCEPTION;
}

LoginResult
peer_try_connect(const char *conninfo, const char *target, int timeout_ms,
				 PeerConnection **peer, char **why_not)
{
	PeerConnection *attempt = create_connection(conninfo, NULL, NULL, target);
	bool		has_started = PQstatus(attempt->conn) != CONNECTION_BAD;
	LoginResult result = LOGIN_NO_ANSWER;

	PQsetErrorVerbosity(attempt->conn, PQERRORS_VERBOSE);
	*why_not = finish_connecting(attempt, timeout_ms);
	*peer = *why_not == NULL ? attempt : NULL;
	if (*peer != NULL)
		return LOGIN_WORKS;

	/* After a timeout the attempt is still in progress, and there is nothing to read. */
	if (PQstatus(attempt->conn) == CONNECTION_BAD && attempt->lookup_failure == NULL)
	{
		int			refusal = login_refusal(attempt->conn);

		*why_not = palloc(LINK_ERROR_BYTES);
		login_error(attempt->conn, *why_not, LINK_ERROR_BYTES);
		(*why_not)[pg_mbcliplen(*why_not, strlen(*why_not), LINK_ERROR_BYTES - 2)] = '\0';
		if (refusal == ERRCODE_CANNOT_CONNECT_NOW || refusal == ERRCODE_TOO_MANY_CONNECTIONS)
			result = LOGIN_BUSY;
		else if (refusal != 0 && !is_fault_of_client(refusal))
			result = LOGIN_BROKEN;
		else if (attempt->was_accepted)
			result = LOGIN_FAILS;

		/* Only PQping() tells invalid options from an unknown host.  It fails as early. */
		else if (!has_started && PQping(conninfo) == PQPING_NO_ATTEMPT)
			result = LOGIN_FAILS;
	}
	peer_close(attempt);
	return result;
}

PeerConnection *
peer_connect(const char *conninfo, const char *user, const char *target, char **why_not)
{
	dlist_iter	iterator;

	dlist_foreach(iterator, &kept_connections)
	{
		PeerConnection *peer = dlist_container(PeerConnection, kept_node, iterator.cur);

		if (peer->is_in_use || !conninfo_equals(peer->kept_as, conninfo) ||
			(user != NULL && strcmp(user, peer_user(peer)) != 0) || !peer_is_idle(peer))
			continue;
		peer->is_in_use = true;
		peer->target = MemoryContextStrdup(GetMemoryChunkContext(peer), target);
		peer->query_timeout_ms = PEER_QUERY_TIMEOUT_MS;
		return peer;
	}
	return peer_connect_to(conninfo, user, same_database(), target, why_not);
}

static const char *
login_hint(PeerConnection *peer)
{
	if (PQconnectionNeedsPassword(peer->conn))
		return psprintf("The connecting server has no password for role \"%s\" at that address. quorum.join() and "
						"quorum.set_peer_password() store one, which goes to an address that is not a member's only "
						"for a superuser or a member of quorum_peer.", PQuser(peer->conn));
	if (PQconnectionUsedPassword(peer->conn))
		return psprintf("Check that role \"%s\" exists there with this password, and has LOGIN and the CONNECT "
						"privilege on database \"%s\".", PQuser(peer->conn), PQdb(peer->conn));
	if (peer->was_accepted)
		return psprintf("Check that role \"%s\" and database \"%s\" exist there, and that pg_hba.conf accepts them.",
						PQuser(peer->conn), PQdb(peer->conn));
	return "Check the conninfo, that the server there is running, and its pg_hba.conf.";
}

PeerConnection *
peer_connect_to(const char *conninfo, const char *user, const char *database, const char *target,
				char **why_not)
{
	PeerConnection *peer = create_connection(conninfo, user, database, target);
	char	   *reason = finish_connecting(peer, PEER_CONNECT_TIMEOUT_MS);
	const char *hint;

	if (reason == NULL)
		return peer;
	hint = login_hint(peer);
	peer_close(peer);
	if (why_not == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION),
				 errmsg("could not connect to %s", target),
				 errdetail_internal("%s", reason),
				 errhint("%s", hint)));
	*why_not = reason;
	return NULL;
}

bool
member_is_worth_dialing(const MemberState *member)
{
	/* A member that has just come back counts as lost until its first report has arrived. */
	Deadline	deadline = deadline_in_ms(3 * REPORT_INTERVAL_MS);

	while (member_has_fallen_silent(member))
		if (!wait_until(deadline, REPORT_INTERVAL_MS / 4, WAIT_OTHER_NODE))
			return false;
	return true;
}

PeerConnection *
member_connect(const MemberState *member, char **why_not)
{
	if (member_is_worth_dialing(member))
		return peer_connect(member->conninfo, NULL, psprintf("node \"%s\"", member->node_name), why_not);
	*why_not = pstrdup(MEMBER_IS_SILENT);
	return NULL;
}

pg_noreturn static void
raise_lost_connection(PeerConnection *peer)
{
	char	   *reason = pchomp(PQerrorMessage(peer->conn));

	ereport(ERROR,
			(errcode(ERRCODE_CONNECTION_FAILURE),
			 errmsg("lost the connection to %s", peer->target),
			 reason[0] != '\0' ? errdetail_internal("%s", reason) : 0));
}

/* The other server's error, as if it had happened here. */
pg_noreturn static void
raise_remote_error(PeerConnection *peer, PGresult *result)
{
	const char *field = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
	const char *detail = PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL);
	const char *hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
	int			sqlstate = ERRCODE_CONNECTION_FAILURE;

	if (field != NULL && strlen(field) == 5)
		sqlstate = MAKE_SQLSTATE(field[0], field[1], field[2], field[3], field[4]);
	if (message == NULL)
		raise_lost_connection(peer);
	message = pstrdup(message);
	detail = detail ? pstrdup(detail) : NULL;
	hint = hint ? pstrdup(hint) : NULL;
	PQclear(result);
	ereport(ERROR,
			(errcode(sqlstate),
			 errmsg_internal("%s", message),
			 detail ? errdetail_internal("%s", detail) : 0,
			 hint ? errhint("%s", hint) : 0,
			 errcontext("query on %s", peer->target)));
}

static PeerResult *
copy_result(const PGresult *result)
{
	PeerResult *copy = palloc0(sizeof(PeerResult));

	copy->row_count = PQntuples(result);
	copy->column_count = PQnfields(result);
	copy->rows = palloc0(sizeof(char **) * Max(copy->row_count, 1));
	for (int row = 0; row < copy->row_count; row++)
	{
		copy->rows[row] = palloc0(sizeof(char *) * Max(copy->column_count, 1));
		for (int column = 0; column < copy->column_count; column++)
			if (!PQgetisnull(result, row, column))
				copy->rows[row][column] = pstrdup(PQgetvalue(result, row, column));
	}
	return copy;
}

/* The next result without blocking; NULL when the query is over. */
static PGresult *
next_result(PeerConnection *peer, Deadline deadline, int timeout_ms)
{
	while (PQisBusy(peer->conn))
	{
		if (!wait_for_socket(peer, WL_SOCKET_READABLE | (PQflush(peer->conn) > 0 ? WL_SOCKET_WRITEABLE : 0), deadline))
			ereport(ERROR,
					(errcode(ERRCODE_CONNECTION_FAILURE),
					 errmsg("%s did not answer within %d seconds", peer->target, timeout_ms / 1000)));
		if (!PQconsumeInput(peer->conn))
			raise_lost_connection(peer);
	}
	return PQgetResult(peer->conn);
}

static bool
is_failure(const PGresult *result)
{
	return PQresultStatus(result) != PGRES_TUPLES_OK && PQresultStatus(result) != PGRES_COMMAND_OK;
}

/* Reads up to the query's synchronization point. */
static void
read_answer(PeerConnection *peer, SentQuery *query, int timeout_ms)
{
	Deadline	deadline = deadline_in_ms(timeout_ms);
	int			nulls = 0;

	while (!query->is_answered)
	{
		PGresult   *result = peer->has_failed ? NULL : next_result(peer, deadline, timeout_ms);
		const char *severity = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);

		/* One NULL ends a statement's results.  A second means that libpq expects nothing more. */
		nulls = result == NULL ? nulls + 1 : 0;
		if (nulls > 1)
			raise_lost_connection(peer);
		if (result == NULL)
			continue;
		if (PQresultStatus(result) == PGRES_PIPELINE_SYNC)
		{
			PQclear(result);
			query->is_answered = true;
		}
		else if (is_failure(result) && (severity == NULL || strcmp(severity, "ERROR") != 0))
			raise_remote_error(peer, result);	/* the session has ended */
		else
		{
			PQclear(query->result); /* the commit can fail after the statement has returned its rows */
			query->result = result;
		}
	}
}

/* Waits for that answer and removes it.  The failure of an earlier command takes its place. */
static PeerResult *
take_answer(PeerConnection *peer, SentQuery *wanted, int timeout_ms)
{
	PGresult   *result = NULL;
	PeerResult *answer;
	ListCell   *cell;

	foreach(cell, peer->sent)
	{
		read_answer(peer, lfirst(cell), timeout_ms);
		if (lfirst(cell) == wanted)
			break;
	}
	foreach(cell, peer->sent)
	{
		SentQuery  *query = lfirst(cell);
		bool		is_wanted = query == wanted;

		if (!is_wanted && !query->is_command)
			continue;
		if (result == NULL && (is_wanted || is_failure(query->result)))
			result = query->result;
		else
			PQclear(query->result);
		peer->sent = foreach_delete_current(peer->sent, cell);
		pfree(query);
		if (is_wanted)
			break;
	}
	if (peer->sent == NIL || ((SentQuery *) llast(peer->sent))->is_answered)
		(void) PQexitPipelineMode(peer->conn);
	if (is_failure(result))
		raise_remote_error(peer, result);
	answer = copy_result(result);
	PQclear(result);
	return answer;
}

PeerResult *
peer_receive_within(PeerConnection *peer, int timeout_ms)
{
	return take_answer(peer, llast(peer->sent), timeout_ms);
}

PeerResult *
peer_receive(PeerConnection *peer)
{
	return peer_receive_within(peer, peer->query_timeout_ms);
}

/* A text that identifies a query with its parameters.  These come first, because they differ most. */
static char *
key_of(const char *sql, int parameter_count, const char *const *parameters)
{
	StringInfoData key;

	initStringInfo(&key);
	for (int i = 0; i < parameter_count; i++)
		appendStringInfo(&key, "%s,", parameters[i] != NULL ? quote_literal_cstr(parameters[i]) : "");
	appendStringInfoString(&key, sql);
	return key.data;
}

static SentQuery *
send_query(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters)
{
	MemoryContext old_context = MemoryContextSwitchTo(GetMemoryChunkContext(peer));
	SentQuery  *query = palloc0(sizeof(SentQuery));

	peer->sent = lappend(peer->sent, query);
	MemoryContextSwitchTo(old_context);

	/* After a failure the answers would no longer match the queries, so the wait for them must fail too. */
	if (PQsetnonblocking(peer->conn, true) != 0 || !PQenterPipelineMode(peer->conn) ||
		!PQsendQueryParams(peer->conn, sql, parameter_count, NULL, parameters, NULL, NULL, 0) ||
		!PQpipelineSync(peer->conn))
		peer->has_failed = true;
	return query;
}

void
peer_send(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters)
{
	(void) send_query(peer, sql, parameter_count, parameters);
}

void
peer_send_command(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters)
{
	send_query(peer, sql, parameter_count, parameters)->is_command = true;
}

void
peer_send_ahead(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters)
{
	char	   *key = MemoryContextStrdup(GetMemoryChunkContext(peer), key_of(sql, parameter_count, parameters));

	send_query(peer, sql, parameter_count, parameters)->key = key;
}

PeerResult *
peer_query(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters)
{
	const char *key = peer->sent != NIL ? key_of(sql, parameter_count, parameters) : NULL;
	ListCell   *cell;

	foreach(cell, peer->sent)
		if (((SentQuery *) lfirst(cell))->key != NULL && strcmp(((SentQuery *) lfirst(cell))->key, key) == 0)
			return take_answer(peer, lfirst(cell), peer->query_timeout_ms);
	return take_answer(peer, send_query(peer, sql, parameter_count, parameters), peer->query_timeout_ms);
}

/* A server that is cut off in silence leaves the connection open. */
static void
watch_link(PeerConnection *peer)
{
	const struct
	{
		int			level;
		int			option;
		int			value;
	}			options[] = {
		{SOL_SOCKET, SO_KEEPALIVE, 1},
#ifdef TCP_KEEPIDLE
		{IPPROTO_TCP, TCP_KEEPIDLE, 1}, {IPPROTO_TCP, TCP_KEEPINTVL, 1}, {IPPROTO_TCP, TCP_KEEPCNT, 3},
#endif
#ifdef TCP_USER_TIMEOUT
		{IPPROTO_TCP, TCP_USER_TIMEOUT, 4000},
#endif
	};

	for (int i = 0; i < lengthof(options); i++)	/* a local socket knows none of them, and needs none */
		(void) setsockopt(PQsocket(peer->conn), options[i].level, options[i].option, &options[i].value, sizeof(int));
}

void
peer_keep(PeerConnection *peer, const char *conninfo)
{
	if (peer->kept_as != NULL)
		return;

	/* The connection may be idle for hours, during which a firewall must not forget it. */
	watch_link(peer);
	peer->kept_as = MemoryContextStrdup(GetMemoryChunkContext(peer), conninfo);
	peer->is_in_use = true;
	dlist_push_tail(&kept_connections, &peer->kept_node);
}

PeerResult *
peer_receive_patiently(PeerConnection *peer)
{
	watch_link(peer);
	return peer_receive_within(peer, INT_MAX);
}

PeerResult *
peer_query_patiently(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters)
{
	peer_send(peer, sql, parameter_count, parameters);
	return peer_receive_patiently(peer);
}

void
peer_copy_begin(PeerConnection *peer, const char *sql)
{
	Deadline	deadline = deadline_in_ms(PEER_QUERY_TIMEOUT_MS);
	PGresult   *result;

	/* COPY does not work in a pipeline. */
	if (peer->sent != NIL)
		(void) peer_receive(peer);
	if (!PQsendQuery(peer->conn, sql))
		raise_lost_connection(peer);
	result = next_result(peer, deadline, PEER_QUERY_TIMEOUT_MS);
	if (result == NULL)
		raise_lost_connection(peer);
	if (PQresultStatus(result) == PGRES_COPY_OUT)
	{
		PQclear(result);
		return;
	}
	if (is_failure(result))
		raise_remote_error(peer, result);
	PQclear(result);
	ereport(ERROR,
			(errcode(ERRCODE_PROTOCOL_VIOLATION),
			 errmsg("%s did not begin to copy", peer->target)));
}

/* What follows the last message: the statement's own end, or its error. */
static void
finish_copy(PeerConnection *peer, Deadline deadline)
{
	PGresult   *result;

	while ((result = next_result(peer, deadline, PEER_QUERY_TIMEOUT_MS)) != NULL)
	{
		if (is_failure(result))
			raise_remote_error(peer, result);
		PQclear(result);
	}
}

char *
peer_copy_next(PeerConnection *peer, int *length)
{
	Deadline	deadline = deadline_in_ms(PEER_QUERY_TIMEOUT_MS);

	PQfreemem(peer->copied);
	peer->copied = NULL;
	while ((*length = PQgetCopyData(peer->conn, &peer->copied, true)) == 0)
	{
		if (!wait_for_socket(peer, WL_SOCKET_READABLE, deadline))
			ereport(ERROR,
					(errcode(ERRCODE_CONNECTION_FAILURE),
					 errmsg("%s has sent nothing for %d seconds", peer->target, PEER_QUERY_TIMEOUT_MS / 1000)));
		if (!PQconsumeInput(peer->conn))
			raise_lost_connection(peer);
	}
	if (*length > 0)
		return peer->copied;
	if (*length != -1)
		raise_lost_connection(peer);
	finish_copy(peer, deadline);
	return NULL;
}
