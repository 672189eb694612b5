/*
 * block_end.c
 *	  See block_end.h.  Runs while an error is reported, so it must not raise errors or allocate.
 */
#include <string.h>

#include "transaction/sessions/block_end.h"

#define WORD_LENGTH 16			/* longer words are truncated, and match no keyword */

/* Skips a C-style comment, which may be nested. */
static const char *
skip_comment(const char *text)
{
	int			depth = 0;

	do
	{
		if (text[0] == '/' && text[1] == '*')
			depth++;
		else if (text[0] == '*' && text[1] == '/')
			depth--;
		else
		{
			text++;
			continue;
		}
		text += 2;
	} while (*text != '\0' && depth > 0);
	return text;
}

static const char *
skip_space(const char *text)
{
	for (;;)
	{
		if (*text != '\0' && strchr(" \t\n\r\f\v", *text) != NULL)
			text++;
		else if (text[0] == '/' && text[1] == '*')
			text = skip_comment(text);
		else if (text[0] == '-' && text[1] == '-')
			text += strcspn(text, "\r\n");
		else
			return text;
	}
}

static bool
is_in_word(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
		c == '$' || (c & 0x80) != 0;
}

/* Copies the next word in upper case, or an empty string if there is none. */
static const char *
next_word(const char *text, char word[WORD_LENGTH])
{
	int			length = 0;

	text = skip_space(text);
	for (; is_in_word(*text); text++)
		if (length < WORD_LENGTH - 1)
			word[length++] = (char) (*text >= 'a' && *text <= 'z' ? *text - 'a' + 'A' : *text);
	word[length] = '\0';
	return text;
}

bool
ends_block(const char *sql)
{
	char		first[WORD_LENGTH];
	char		second[WORD_LENGTH];
	char		third[WORD_LENGTH];

	(void) next_word(next_word(next_word(sql, first), second), third);
	if (strcmp(first, "PREPARE") == 0)
		return strcmp(second, "TRANSACTION") == 0;
	if (strcmp(second, "PREPARED") == 0)
		return false;
	if (strcmp(first, "COMMIT") == 0 || strcmp(first, "END") == 0)
		return true;
	return (strcmp(first, "ROLLBACK") == 0 || strcmp(first, "ABORT") == 0) &&
		strcmp(second, "TO") != 0 && strcmp(third, "TO") != 0;
}
