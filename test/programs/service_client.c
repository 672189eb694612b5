/*
 * service_client.c
 *	  A client of locks and queues that goes on through all faults, for ServiceLoad.pm.
 *
 *		service_client MODE NUMBER SEED SECONDS CONNINFO...
 *
 * Modes, each until SECONDS have passed, on one of the nodes and, after an error of the connection or a timeout, on the next:
 *	 guarded	takes the lock 'journal' for half a second, and appends lines to the table journal under it, often later than that.  Each line has its token, and its number
 *				from a row that all update, so the numbers are the order of the commits.
 *	 unguarded	the same without quorum.require_lock(): the control
 *	 send		sends messages to the queue 'work', each with a row in the table sent; after an unknown outcome again, with the same id
 *	 consume	takes them, and notes each in the table worked with the token that it had, often later than it may
 *	 careless	the same, but what it notes does not depend on quorum.done(): the control
 *
 * Prints one line at its end: how many of its transactions were acknowledged, and how many were refused with Q0001.  Any error that a client of a cluster need not expect ends it with status 1.
 */
#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <libpq-fe.h>

#define ANSWER_TIMEOUT_MS 4000
#define TEXT_SIZE 512

static char **conninfos;
static int	conninfo_count;
static int	node;				/* in use, or to be tried next */
static PGconn *connection = NULL;
static char sqlstate[6];		/* of the last statement; "" if it succeeded, "08006" if there was no answer */
static char answer[TEXT_SIZE];	/* the first row's columns, separated by bars; "" if there was none */

static int64_t
now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t) now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void
pause_ms(int ms)
{
	usleep((useconds_t) ms * 1000);
}

static void
leave_node(void)
{
	PQfinish(connection);
	connection = NULL;
	node = (node + 1) % conninfo_count;
	strcpy(sqlstate, "08006");
	pause_ms(50);
}

/* Waits until libpq has an answer; false: it takes too long, as a node does that stands still. */
static bool
wait_for_answer(void)
{
	int64_t		deadline = now_ms() + ANSWER_TIMEOUT_MS;

	while (PQisBusy(connection))
	{
		struct pollfd socket = {.fd = PQsocket(connection), .events = POLLIN};
		int64_t		left = deadline - now_ms();

		if (left <= 0 || (poll(&socket, 1, (int) left) < 0 && errno != EINTR) || !PQconsumeInput(connection))
			return false;
	}
	return true;
}

static void
keep_answer(const PGresult *result)
{
	size_t		length = 0;

	answer[0] = '\0';
	for (int column = 0; PQntuples(result) > 0 && column < PQnfields(result); column++)
		length += (size_t) snprintf(answer + length, TEXT_SIZE - length, "%s%s", column > 0 ? "|" : "", PQgetvalue(result, 0, column));
}

static bool
connect_to_node(void)
{
	int64_t		deadline = now_ms() + ANSWER_TIMEOUT_MS;
	PostgresPollingStatusType status = PGRES_POLLING_WRITING;

	if (connection != NULL)
		return true;
	connection = PQconnectStart(conninfos[node]);
	while (PQstatus(connection) != CONNECTION_BAD && status != PGRES_POLLING_OK && status != PGRES_POLLING_FAILED && now_ms() < deadline)
	{
		struct pollfd socket = {.fd = PQsocket(connection), .events = status == PGRES_POLLING_READING ? POLLIN : POLLOUT};

		(void) poll(&socket, 1, 100);
		status = PQconnectPoll(connection);
	}
	if (status == PGRES_POLLING_OK)
		return true;
	leave_node();
	return false;
}

/* False: see sqlstate. */
static bool
run(const char *sql)
{
	PGresult   *result;

	if (!connect_to_node())
		return false;
	sqlstate[0] = answer[0] = '\0';
	if (!PQsendQuery(connection, sql))
	{
		leave_node();
		return false;
	}
	for (;;)
	{
		const char *code;

		if (!wait_for_answer())
		{
			leave_node();
			return false;
		}
		result = PQgetResult(connection);
		if (result == NULL)
			break;
		code = PQresultErrorField(result, PG_DIAG_SQLSTATE);
		if (code != NULL && sqlstate[0] == '\0')
			snprintf(sqlstate, sizeof(sqlstate), "%s", code);
		if (PQresultStatus(result) == PGRES_TUPLES_OK)
			keep_answer(result);
		PQclear(result);
	}
	if (PQstatus(connection) == CONNECTION_BAD)
		leave_node();
	else if (sqlstate[0] != '\0' && PQtransactionStatus(connection) != PQTRANS_IDLE)
		PQclear(PQexec(connection, "ROLLBACK"));
	return sqlstate[0] == '\0';
}

/* Connections that break or are refused, no quorum, a conflict, an unknown outcome, somebody else has it, not free in time. */
static void
expect_ordinary_error(const char *sql)
{
	static const char *const ordinary[] = {"08006", "57P01", "57P02", "57P03", "25006", "40001", "08007", "Q0001", "55P03", "53300", "57014", "55000"};

	for (size_t i = 0; i < sizeof(ordinary) / sizeof(ordinary[0]); i++)
		if (strcmp(sqlstate, ordinary[i]) == 0)
			return;
	printf("unexpected %s: %s\n%s\n", sqlstate, sql, connection != NULL ? PQerrorMessage(connection) : "");
	exit(1);
}

static bool
run_or_go_on(const char *sql)
{
	bool		succeeded = run(sql);

	if (!succeeded)
	{
		expect_ordinary_error(sql);
		if (strcmp(sqlstate, "25006") == 0)
			pause_ms(50);		/* without a quorum it is told at once, and ten of them would keep the machine from electing a leader */
	}
	return succeeded;
}

/* ---- what the modes do ---- */

static int	acknowledged = 0;
static int	stale = 0;

static void
note_outcome(bool succeeded)
{
	acknowledged += succeeded ? 1 : 0;
	stale += strcmp(sqlstate, "Q0001") == 0 ? 1 : 0;
}

static void
write_journal(int number, bool is_guarded)
{
	char		sql[TEXT_SIZE];
	char		token[32];

	if (!run_or_go_on("SELECT quorum.lock('journal', '500 ms', wait => '1 s')"))
		return;
	snprintf(token, sizeof(token), "%.31s", answer);
	for (int line = rand() % 4; line >= 0; line--)
	{
		bool		succeeded;

		pause_ms(rand() % 5 == 0 ? 700 : rand() % 50);	/* now and then it comes too late */
		snprintf(sql, sizeof(sql), "BEGIN; %s%s%s", is_guarded ? "SELECT quorum.require_lock('journal', " : "SELECT (", token, ")");
		succeeded = run_or_go_on(sql);
		if (!succeeded)
		{
			note_outcome(false);
			return;
		}
		if (rand() % 5 == 0)
			pause_ms(700);
		snprintf(sql, sizeof(sql), "WITH next AS (UPDATE journal_end SET n = n + 1 RETURNING n) INSERT INTO journal SELECT n, %s, %d FROM next; COMMIT", token, number);
		succeeded = run_or_go_on(sql);
		note_outcome(succeeded);
		if (!succeeded)
			return;
	}
	if (rand() % 2 == 0)
	{
		snprintf(sql, sizeof(sql), "SELECT quorum.unlock('journal', %s)", token);
		(void) run_or_go_on(sql);
	}
}

static void
send_message(int number)
{
	static int	last = 0;
	char		sql[TEXT_SIZE];

	last++;
	snprintf(sql, sizeof(sql), "BEGIN; INSERT INTO sent VALUES ('%d/%d') ON CONFLICT DO NOTHING; SELECT quorum.send('work', '%d', '%d/%d'); COMMIT",
			 number, last, last, number, last);
	while (!run_or_go_on(sql))
		pause_ms(20);
	acknowledged++;
	pause_ms(20 + rand() % 80);
}

static void
consume_message(bool is_careless)
{
	char		sql[TEXT_SIZE];
	char		id[64];
	char		token[32];

	if (!run_or_go_on("SELECT id, token FROM quorum.receive('work', ttl => '1 s')"))
		return;
	if (sscanf(answer, "%63[^|]|%31s", id, token) != 2)
	{
		pause_ms(20);
		return;
	}
	if (rand() % 20 == 0)
		pause_ms(1300);
	if (rand() % 20 == 0)
		return;					/* as if it had died */
	snprintf(sql, sizeof(sql), "BEGIN; INSERT INTO worked VALUES ('%s', %s); %sSELECT quorum.done('work', '%s', %s); COMMIT", id, token,
			 is_careless ? "COMMIT; BEGIN; " : "", id, token);
	note_outcome(run_or_go_on(sql));
}

int
main(int argc, char **argv)
{
	const char *mode;
	int			number;
	int64_t		deadline;

	if (argc < 6)
	{
		fprintf(stderr, "usage: service_client MODE NUMBER SEED SECONDS CONNINFO...\n");
		return 2;
	}
	mode = argv[1];
	number = atoi(argv[2]);
	srand((unsigned) atoi(argv[3]) + (unsigned) number);
	deadline = now_ms() + (int64_t) atoi(argv[4]) * 1000;
	conninfos = argv + 5;
	conninfo_count = argc - 5;
	node = number % conninfo_count;
	while (now_ms() < deadline)
	{
		if (strcmp(mode, "send") == 0)
			send_message(number);
		else if (strcmp(mode, "consume") == 0)
			consume_message(false);
		else if (strcmp(mode, "careless") == 0)
			consume_message(true);
		else
			write_journal(number, strcmp(mode, "guarded") == 0);
	}
	printf("%d %d\n", acknowledged, stale);
	PQfinish(connection);
	return 0;
}
