/*
 * hba_block.c
 *	  See hba_block.h.
 *
 * The block is added at the end, so a node's own rules come first, and stays wherever it is moved.
 * The exception is the rule for all clients that "quorumctl run" writes in a container.  That is a
 * default, so the block always precedes it.
 *
 * Lines are compared as PostgreSQL reads them: white space at either end, such as the carriage return
 * of CRLF, means nothing.  Lines outside the block are copied byte for byte.
 */
#include "postgres.h"

#include "utils/guc.h"

#include "base/node/shmem.h"
#include "replica/config/hba_block.h"
#include "replica/config/stored_config.h"

/* quorumctl has the same texts, in peer_rules.py and access.py. */
#define BEGIN_MARK "# BEGIN pg_quorum"	/* the cluster's ID follows */
#define END_MARK "# END pg_quorum"
#define RUN_SUFFIX "# quorumctl run"
#define PEERS_RULE_PREFIX "peers "

#define WHITE_SPACE " \t\r"

/* A file, taken apart.  The lines have no line feed. */
typedef struct Parts
{
	List	   *outside;
	List	   *inside;			/* trimmed; of all blocks, if one was pasted twice */
	int			place;			/* the number of lines before the first block, or -1 */
	bool		is_foreign;		/* a block has another cluster's ID */
} Parts;

static char *
trimmed(const char *line)
{
	const char *begin = line + strspn(line, WHITE_SPACE);
	int			length = strlen(begin);

	while (length > 0 && strchr(WHITE_SPACE, begin[length - 1]) != NULL)
		length--;
	return pnstrdup(begin, length);
}

static bool
begins_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static List *
split_lines(const char *text)
{
	List	   *lines = NIL;

	while (*text != '\0')
	{
		int			length = strcspn(text, "\n");

		lines = lappend(lines, pnstrdup(text, length));
		text += length + (text[length] == '\n');
	}
	return lines;
}

static char *
own_mark(void)
{
	NodeIdentity identity;

	shmem_get_identity(&identity);
	return psprintf(BEGIN_MARK " %016llx:", (unsigned long long) identity.cluster_id);
}

static Parts
take_apart(List *lines)
{
	Parts		parts = {.place = -1};
	bool		is_inside = false;
	bool		lacks_mark = false;
	ListCell   *cell;

	foreach(cell, lines)
	{
		char	   *line = trimmed(lfirst(cell));

		if (begins_with(line, BEGIN_MARK))
		{
			lacks_mark |= is_inside;
			is_inside = true;
			parts.is_foreign |= !begins_with(line, own_mark());
			if (parts.place < 0)
				parts.place = list_length(parts.outside);
		}
		else if (strcmp(line, END_MARK) == 0)
		{
			lacks_mark |= !is_inside;
			is_inside = false;
		}
		else if (is_inside)
			parts.inside = lappend(parts.inside, line);
		else
			parts.outside = lappend(parts.outside, lfirst(cell));
	}
	if (lacks_mark || is_inside)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("the block of pg_quorum in file \"%s\" lacks a mark", HbaFileName),
				 errhint("Delete the rest of the block.")));
	return parts;
}

bool
hba_block_is_foreign(const char *text)
{
	Parts		parts = take_apart(split_lines(text));

	return parts.is_foreign && parts.inside != NIL;
}

/* A rule must stay one line of the block, and must not make the server read another file. */
static void
check_text(const ConfigItem *rule)
{
	const char *text = rule->value;
	bool		is_valid = begins_with(text, "host") || begins_with(text, "local");

	for (const char *c = text; is_valid && *c != '\0'; c++)
		is_valid = ((unsigned char) *c >= ' ' || *c == '\t') && !(*c == '\\' && c[1] == '\0') &&
			!(*c == '@' && strchr(" \t,", c[-1]) != NULL);
	if (!is_valid)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("login rule \"%s\" is not a single line of pg_hba.conf", rule->name),
				 errdetail("A rule begins with its connection type, and includes no file with @.")));
}

/* Is that field of the line, counted from 0, this word? */
static bool
field_is(const char *line, int number, const char *word)
{
	for (int i = 0; i < number; i++)
	{
		line += strcspn(line, WHITE_SPACE);
		line += strspn(line, WHITE_SPACE);
	}
	return strcspn(line, WHITE_SPACE) == strlen(word) && begins_with(line, word);
}

/*
 * The rules that have a value, in the order of their names.  Users do not choose the names of those
 * that quorumctl stores for the peers, so these precede any rule for all roles, which would hide them.
 */
static List *
in_block_order(List *rules)
{
	List	   *ordered = NIL;
	int			first_for_all = -1;
	ListCell   *cell;

	foreach(cell, rules)
	{
		ConfigItem *rule = lfirst(cell);

		if (rule->value == NULL)
			continue;
		check_text(rule);
		if (first_for_all < 0 && field_is(rule->value, 2, "all"))
			first_for_all = list_length(ordered);
		if (first_for_all >= 0 && begins_with(rule->name, PEERS_RULE_PREFIX) &&
			field_is(rule->value, 2, "+quorum_peer"))
			ordered = list_insert_nth(ordered, first_for_all++, rule);
		else
			ordered = lappend(ordered, rule);
	}
	return ordered;
}

static bool
is_default_of_run(const char *line)
{
	const char *comment = strrchr(line, '#');

	return comment != NULL && strcmp(comment, RUN_SUFFIX) == 0 &&
		field_is(line, 1, "all") && field_is(line, 2, "all") &&
		(field_is(line, 3, "all") || field_is(line, 3, "0.0.0.0/0") || field_is(line, 3, "::/0"));
}

static bool
is_stored(const char *line, List *rules)
{
	ListCell   *cell;

	foreach(cell, rules)
		if (strcmp(trimmed(((ConfigItem *) lfirst(cell))->value), line) == 0)
			return true;
	return false;
}

/*
 * Moves the rules of another cluster's block that this cluster does not store out of the block.
 * Applications may need them, so they become the node's own.  But in a cluster that was restored from
 * a backup, the block is that of its former self, and outlived the restore only because the file lies
 * outside the data directory.  No call could ever remove such a rule, so it becomes a comment.
 */
static void
move_out_foreign_rules(Parts *parts, List *rules, const char *line_end)
{
	NodeIdentity identity;
	ListCell   *cell;

	shmem_get_identity(&identity);
	foreach(cell, parts->inside)
		if (!is_stored(lfirst(cell), rules))
			parts->outside = list_insert_nth(parts->outside, parts->place++,
											 psprintf("%s%s%s",
													  identity.generation.number > 0 ? "# not in the backup: " : "",
													  (char *) lfirst(cell), line_end));
}

static bool
lines_differ(List *old_lines, List *new_lines)
{
	ListCell   *old_line;
	ListCell   *new_line;

	forboth(old_line, old_lines, new_line, new_lines)
		if (strcmp(trimmed(lfirst(old_line)), trimmed(lfirst(new_line))) != 0)
			return true;
	return list_length(old_lines) != list_length(new_lines);
}

HbaText
hba_block_compose(const char *old_text, List *rules)
{
	List	   *old_lines = split_lines(old_text);
	const char *line_end = strstr(old_text, "\r\n") != NULL ? "\r" : "";
	Parts		parts = take_apart(old_lines);
	HbaText		result = {.rules = in_block_order(rules)};
	List	   *lines;
	StringInfoData text;
	ListCell   *cell;

	if (parts.is_foreign)
		move_out_foreign_rules(&parts, result.rules, line_end);
	foreach(cell, parts.outside)
	{
		char	   *line = trimmed(lfirst(cell));

		result.own_lines = lappend(result.own_lines, line);
		if (is_default_of_run(line) && (parts.place < 0 || foreach_current_index(cell) < parts.place))
			parts.place = foreach_current_index(cell);
	}
	if (parts.place < 0)
	{
		/* The empty line also ends a last line that is continued with a backslash. */
		parts.outside = lappend(parts.outside, pstrdup(line_end));
		parts.place = list_length(parts.outside);
	}

	lines = list_truncate(list_copy(parts.outside), parts.place);
	lines = lappend(lines, psprintf("%s the cluster's login rules; changes here are overwritten%s",
									own_mark(), line_end));
	result.first_line = list_length(lines) + 1;
	foreach(cell, result.rules)
		lines = lappend(lines, psprintf("%s%s", ((ConfigItem *) lfirst(cell))->value, line_end));
	lines = lappend(lines, psprintf(END_MARK "%s", line_end));
	lines = list_concat(lines, list_copy_tail(parts.outside, parts.place));

	initStringInfo(&text);
	foreach(cell, lines)
		appendStringInfo(&text, "%s\n", (char *) lfirst(cell));
	result.text = text.data;
	result.is_changed = lines_differ(old_lines, lines);
	return result;
}
