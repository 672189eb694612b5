/*
 * doom_message.c
 *	  What a client is told whose transaction stood in the way of an agreed entry: 40001, and why.  Process: client backend, while it reports an error.
 *
 * The lock watcher cancels the statement (session_signal.c), which the server reports with 57014.  That code is kept until the error is reported: so no exception
 * block of PL/pgSQL catches it but one that names it.  Then it becomes 40001.  A hook for that is called only for errors that are logged; where log_min_messages
 * is above ERROR the code is changed when the error is raised.
 *
 * Must not wait, allocate elsewhere than in the error's own context, or raise anything.
 */
#include "postgres.h"

#include "utils/elog.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "base/util/compat_settings.h"
#include "base/util/hook_call.h"
#include "transaction/sessions/conflicts.h"
#include "transaction/sessions/doom_message.h"
#include "transaction/sessions/idle_abort.h"
#include "transaction/sessions/shown_keys.h"

#define HINT "Retry the transaction."


/* ---- text ---- */

static const char *
shown_key(const AbortMark *doomed)
{
	return shown_keys_may_show(doomed->relid) ? doomed->key : "";
}

static void
describe_lock(const AbortMark *doomed, char *text, Size size)
{
	const char *key = shown_key(doomed);

	if (doomed->table_name[0] == '\0')
		text[0] = '\0';
	else if (key[0] == '\0')
		snprintf(text, size, " for table \"%s\"", doomed->table_name);
	else
		snprintf(text, size, " for key %s of table \"%s\"", key, doomed->table_name);
}

void
doom_message_describe(const AbortMark *doomed, char detail[ABORT_DETAIL_LENGTH])
{
	char		lock[ABORT_MARK_KEY_LENGTH + NAMEDATALEN + 30];

	describe_lock(doomed, lock, sizeof(lock));
	if (doomed->log_index == 0 || doomed->node_name[0] == '\0')
		snprintf(detail, ABORT_DETAIL_LENGTH, "The transaction held a lock that another node's transaction needs%s. It was not committed.", lock);
	else
		snprintf(detail, ABORT_DETAIL_LENGTH, "The transaction held a lock that log index %llu, of node \"%s\", needs%s. It was not committed.",
				 (unsigned long long) doomed->log_index, doomed->node_name, lock);
}

int
doom_message_put(const char *detail)
{
	errcode(ERRCODE_T_R_SERIALIZATION_FAILURE);
	errdetail_internal("%s", detail);
	errhint(HINT);
	return 0;
}

void
doom_message_note_conflict(const AbortMark *doomed)
{
	Conflict	conflict;

	memset(&conflict, 0, sizeof(conflict));
	conflict.occurred_at = GetCurrentTimestamp();
	conflict.winner_index = doomed->log_index;
	strlcpy(conflict.winner_node, doomed->node_name, NAMEDATALEN);
	strlcpy(conflict.schema_name, doomed->schema_name, NAMEDATALEN);
	strlcpy(conflict.table_name, doomed->table_name, NAMEDATALEN);
	strlcpy(conflict.key, shown_key(doomed), CONFLICT_KEY_LENGTH);
	conflicts_add(&conflict);
}

/* ---- errors of the server that stand for it ---- */

#define CANCELLED "canceling statement: its transaction stood in the way of one that a quorum agreed on"
#define TERMINATED "terminating connection: its transaction stood in the way of one that a quorum agreed on"

void
doom_word_message(ErrorData *error)
{
	AbortMark	doomed;
	bool		is_cancelled = error->elevel == ERROR && error->sqlerrcode == ERRCODE_QUERY_CANCELED;
	bool		is_terminated = error->elevel == FATAL && error->sqlerrcode == ERRCODE_ADMIN_SHUTDOWN;

	if ((is_cancelled || is_terminated) && abort_mark_get_own(&doomed))
	{
		char		detail[ABORT_DETAIL_LENGTH];

		doom_message_describe(&doomed, detail);
		error->sqlerrcode = ERRCODE_T_R_SERIALIZATION_FAILURE;
		error->message = MemoryContextStrdup(error->assoc_context, is_cancelled ? CANCELLED : TERMINATED);
		error->detail = MemoryContextStrdup(error->assoc_context, detail);
		error->hint = MemoryContextStrdup(error->assoc_context, HINT);
		if (is_cancelled)
			idle_abort_cancelled();
	}
}

/* LOG stands above ERROR there. */
static bool
errors_are_not_logged(void)
{
	return OWN_LOG_MIN_MESSAGES == LOG || OWN_LOG_MIN_MESSAGES > ERROR;
}

/* Called for each message of any level. */
static void
look_at_error(void *argument)
{
	int			code = geterrcode();
	AbortMark	doomed;
	char		detail[ABORT_DETAIL_LENGTH];

	if ((code != ERRCODE_QUERY_CANCELED && code != ERRCODE_ADMIN_SHUTDOWN) || !errors_are_not_logged() || !abort_mark_get_own(&doomed))
		return;
	if (code == ERRCODE_QUERY_CANCELED)
		idle_abort_cancelled();
	errmsg_internal("%s", code == ERRCODE_QUERY_CANCELED ? CANCELLED : TERMINATED);
	doom_message_describe(&doomed, detail);
	doom_message_put(detail);
}

static void
hang_up(ErrorContextCallback *callback)
{
	ErrorContextCallback **end = &error_context_stack;

	while (*end != NULL && *end != callback)
		end = &(*end)->previous;
	if (*end == callback)
		return;
	callback->previous = NULL;
	*end = callback;
}

/* The server's main loop begins with the reset of MessageContext. */
static void
command_begins(void *argument)
{
	MessageWatch *watch = argument;

	watch->awaits_next_command = false;
	if (!watch->is_over())
		hang_up(&watch->context);
}

pg_attribute_hot void
doom_message_watch(MessageWatch *watch)
{
	hang_up(&watch->context);
	if (watch->awaits_next_command || MessageContext == NULL)
		return;
	watch->next_command.func = command_begins;
	watch->next_command.arg = watch;
	MemoryContextRegisterResetCallback(MessageContext, &watch->next_command);
	watch->awaits_next_command = true;
}

static bool
errors_are_logged(void)
{
	return !errors_are_not_logged();
}

pg_attribute_hot void
doom_message_watch_statement(void)
{
	static MessageWatch watch = {.context = {.callback = look_at_error}, .is_over = errors_are_logged};

	if (errors_are_not_logged())
		doom_message_watch(&watch);
}
