/*
 * value_doubt.c
 *	  Decides from its type and bytes whether every node can read a value; see value_doubt.h.
 *
 * Must never cost more than a scan of the bytes.  Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/lsyscache.h"

#include "log/rows/name_reader.h"
#include "log/rows/type_parts.h"
#include "log/rows/value_doubt.h"

#define SAFE_LEVELS 500			/* JSON nesting that any server can parse */

/*
 * The doubt about a type's own part of a value, without the types within it.  A type that is not listed
 * is read back: that includes every type of an extension, and those that PostgreSQL may add.
 */
static ValueDoubt
own_doubt(Oid type, bool as_text)
{
	switch (type)
	{
		case BOOLOID:
		case CHAROID:
		case INT2OID:
		case INT4OID:
		case INT8OID:
		case OIDOID:
		case FLOAT4OID:
		case FLOAT8OID:
		case NUMERICOID:
		case BYTEAOID:
		case UUIDOID:
			return DOUBT_NONE;
		case INTERVALOID:
			return as_text ? DOUBT_ALL : DOUBT_NONE;	/* the smallest one cannot be parsed */
		case TEXTOID:
		case VARCHAROID:
		case BPCHAROID:
		case NAMEOID:
			return DOUBT_ENCODING;
		default:
			break;
	}

	/* object_names.c checks these, and knows which names the other nodes can resolve. */
	if (name_reader_is_name(type))
		return DOUBT_NONE;

	/* An array is as safe as its elements.  int2vector and oidvector only look like arrays. */
	if (OidIsValid(get_element_type(type)))
		return get_array_type(get_element_type(type)) == type ? DOUBT_NONE : DOUBT_ALL;
	switch (get_typtype(type))
	{
		case TYPTYPE_ENUM:
		case TYPTYPE_DOMAIN:
		case TYPTYPE_COMPOSITE:
			return DOUBT_NONE;
		default:
			return DOUBT_ALL;
	}
}

typedef struct Assessment
{
	bool		as_text;
	ValueDoubt	doubt;			/* the greatest so far */
} Assessment;

static bool
assess(Oid type, void *argument)
{
	Assessment *assessment = argument;
	ValueDoubt	doubt = own_doubt(type, assessment->as_text);

	assessment->doubt = Max(assessment->doubt, doubt);
	return doubt == DOUBT_ALL;
}

static bool
is_aclitem(Oid type, void *unused)
{
	return type == ACLITEMOID;
}

ValueDoubt
value_doubt(Oid type, bool as_text)
{
	Assessment	assessment = {as_text, DOUBT_NONE};

	/* The nesting is counted only for plain JSON.  Within another type, quoting hides it. */
	if (type == JSONOID || type == JSONBOID)
		return DOUBT_LEVELS;

	/* Within another type aclitemin() reads it, which refuses the number of a dropped role. */
	if (!name_reader_knows(type) && type_contains(type, is_aclitem, NULL))
		return DOUBT_ALL;
	(void) type_contains(type, assess, &assessment);
	return assessment.doubt;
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
	return !is_ascii(bytes, length) ||
		(doubt == DOUBT_LEVELS && length > SAFE_LEVELS && has_many_levels(bytes, length));
}
