/*
 * valid_text.h
 *	  Makes a message fit for the clients of this database.
 *
 * A message may come from a database with another encoding, quote the name of a role that was created
 * in one, or have been truncated within a character.
 */
#ifndef QUORUM_VALID_TEXT_H
#define QUORUM_VALID_TEXT_H

#include "postgres.h"

#include "mb/pg_wchar.h"

/* Cuts off an incomplete last character.  In a text with other faults, only ASCII is kept. */
static inline char *
make_text_valid(char *text)
{
	int			length = (int) strlen(text);
	int			valid = pg_encoding_verifymbstr(GetDatabaseEncoding(), text, length);

	if (length - valid < MAX_MULTIBYTE_CHAR_LEN)
		text[valid] = '\0';
	else
		for (char *byte = text; *byte != '\0'; byte++)
			if (IS_HIGHBIT_SET(*byte))
				*byte = '?';
	return text;
}

#endif							/* QUORUM_VALID_TEXT_H */
