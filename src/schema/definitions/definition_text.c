/*
 * definition_text.c
 *	  Normalizes deparsed SQL; see the header.
 *
 * The input is the server's own output under fixed settings, so it has no comments, no dollar
 * quotes and no backslash escapes.  Changing a result of this file changes the log format.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "mb/pg_wchar.h"

#include "base/catalog/table_checksum.h"
#include "schema/definitions/definition_text.h"

#define CATALOG_PREFIX "pg_catalog."
#define PLAIN_NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789_"
#define LONGEST_TEXT 240

static bool
skip_text(const char **place, const char *text)
{
	if (strncmp(*place, text, strlen(text)) != 0)
		return false;
	*place += strlen(text);
	return true;
}

char *
definition_plain_names(const char *text)
{
	StringInfoData plain;

	initStringInfo(&plain);
	while (*text != '\0')
	{
		size_t		length = *text == '"' ? strspn(text + 1, PLAIN_NAME_CHARACTERS) : 0;

		if (length > 0 && text[length + 1] == '"')
		{
			appendBinaryStringInfo(&plain, text + 1, (int) length);
			text += length + 2;
		}
		else if (!skip_text(&text, CATALOG_PREFIX))
			appendStringInfoChar(&plain, *text++);
	}
	return plain.data;
}

/* A doubled quote reads as two quoted texts in a row, which serves as well. */
static const char *
end_of_quoted(const char *place)
{
	const char *end = strchr(place + 1, *place);

	return end != NULL ? end + 1 : place + strlen(place);
}

/* Of a name, which may be qualified, or of a keyword or a number. */
static const char *
end_of_word(const char *place)
{
	for (;;)
	{
		if (*place == '"')
			place = end_of_quoted(place);
		else if (*place != '\0' && strchr(PLAIN_NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ.", *place))
			place++;
		else
			return place;
	}
}

static const char *
end_of_type(const char *place)
{
	static const char *const suffixes[] = {
		" varying", " precision", " with time zone", " without time zone", " year", " month",
		" day", " hour", " minute", " second", " to", "[]"
	};
	const char *before;

	place = end_of_word(place);
	do
	{
		before = place;
		if (*place == '(' && strchr(place, ')') != NULL)
			place = strchr(place, ')') + 1;
		for (int i = 0; i < lengthof(suffixes); i++)
		{
			const char *end = place;

			if (skip_text(&end, suffixes[i]) && end_of_word(end) == end)
				place = end;
		}
	} while (place != before);
	return place;
}

char *
definition_plain_sql(const char *sql)
{
	StringInfoData plain;
	bool		is_apart = false;

	initStringInfo(&plain);
	while (*sql != '\0')
	{
		const char *end = *sql == '\'' ? end_of_quoted(sql) : Max(end_of_word(sql), sql + 1);

		if (skip_text(&sql, "::"))
			sql = end_of_type(sql);
		else if (skip_text(&sql, " AS "))
		{
			sql = end_of_word(sql);
			is_apart = true;
		}
		else if (strchr("() \n\t", *sql) != NULL)
		{
			sql++;
			is_apart = true;
		}
		else
		{
			/* A parenthesis separates two words, but must leave no trace next to punctuation. */
			if (is_apart && plain.len > 0 && strchr(",;[].:", *sql) == NULL &&
				strchr("[.:", plain.data[plain.len - 1]) == NULL)
				appendStringInfoChar(&plain, ' ');
			appendBinaryStringInfo(&plain, sql, (int) (end - sql));
			sql = end;
			is_apart = false;
		}
	}
	return definition_plain_names(plain.data);
}

char *
definition_shorten(const char *text)
{
	size_t		length = strlen(text);

	if (length <= LONGEST_TEXT)
		return pstrdup(text);
	return psprintf("%.*s... (%016llx)", pg_mbcliplen(text, (int) length, LONGEST_TEXT), text,
					(unsigned long long) row_hash(text, length).low);
}
