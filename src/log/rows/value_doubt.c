/*
 * value_doubt.c
 *	  Tells from its type and bytes whether a value is beyond doubt.  See the header.
 *
 * Must never cost more than a look at the bytes.  Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_type.h"

#include "log/rows/type_parts.h"
#include "log/rows/value_doubt.h"

#define SAFE_LEVELS 500			/* that any server reads */

static bool
holds_text(Oid type, void *unused)
{
	switch (type)
	{
		case TEXTOID:
		case VARCHAROID:
		case BPCHAROID:
		case NAMEOID:
		case JSONOID:
		case JSONBOID:
		case XMLOID:
		case TSVECTOROID:
		case TSQUERYOID:
			return true;
		default:
			return false;
	}
}

static bool
has_levels(Oid type, void *unused)
{
	return type == JSONOID || type == JSONBOID || type == XMLOID;
}

static bool
is_interval(Oid type, void *unused)
{
	return type == INTERVALOID;
}

ValueDoubt
value_doubt(Oid type, bool as_text)
{
	if (type == JSONOID || type == JSONBOID)
		return DOUBT_LEVELS;
	if (type_contains(type, has_levels, NULL) || (as_text && type_contains(type, is_interval, NULL)))
		return DOUBT_ALL;
	return type_contains(type, holds_text, NULL) ? DOUBT_ENCODING : DOUBT_NONE;
}

static bool
is_ascii(const char *bytes, uint32 length)
{
	unsigned char all = 0;

	for (uint32 i = 0; i < length; i++)
		all |= (unsigned char) bytes[i];
	return !IS_HIGHBIT_SET(all);
}

static bool
has_many_levels(const char *json, uint32 length)
{
	int			levels = 0;
	bool		in_string = false;

	for (uint32 i = 0; i < length; i++)
	{
		if (in_string && json[i] == '\\')
			i++;
		else if (json[i] == '"')
			in_string = !in_string;
		else if (!in_string && (json[i] == '[' || json[i] == '{') && ++levels > SAFE_LEVELS)
			return true;
		else if (!in_string && (json[i] == ']' || json[i] == '}'))
			levels--;
	}
	return false;
}

bool
value_may_be_refused(ValueDoubt doubt, const char *bytes, uint32 length)
{
	if (doubt == DOUBT_NONE || doubt == DOUBT_ALL)
		return doubt == DOUBT_ALL;
	return !is_ascii(bytes, length) || (doubt == DOUBT_LEVELS && length > SAFE_LEVELS && has_many_levels(bytes, length));
}
