/*
 * value_risk.c
 *	  Decides from its type and bytes whether every node can read a value; see value_risk.h.
 *
 * Must never cost more than a scan of the bytes.  Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/lsyscache.h"

#include "log/rows/name_reader.h"
#include "log/rows/type_parts.h"
#include "log/rows/value_risk.h"

#define SAFE_LEVELS 500			/* JSON nesting that any server can parse */

/*
 * The risk of a type's own part of a value, without the types within it.  A type that is not listed
 * is read back: that includes every type of an extension, and those that PostgreSQL may add.
 */
static ValueRisk
own_risk(Oid type, bool as_text)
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
			return RISK_NONE;
		case INTERVALOID:
			return as_text ? RISK_ANY : RISK_NONE;	/* the smallest one cannot be parsed */
		case TEXTOID:
		case VARCHAROID:
		case BPCHAROID:
		case NAMEOID:
			return RISK_ENCODING;
		default:
			break;
	}

	/* object_names.c checks these, and knows which names the other nodes can resolve. */
	if (name_reader_is_name(type))
		return RISK_NONE;

	/* An array is as safe as its elements.  int2vector and oidvector only look like arrays. */
	if (OidIsValid(get_element_type(type)))
		return get_array_type(get_element_type(type)) == type ? RISK_NONE : RISK_ANY;
	switch (get_typtype(type))
	{
		case TYPTYPE_ENUM:
		case TYPTYPE_DOMAIN:
		case TYPTYPE_COMPOSITE:
			return RISK_NONE;
		default:
			return RISK_ANY;
	}
}

typedef struct Assessment
{
	bool		as_text;
	ValueRisk	risk;			/* the greatest so far */
} Assessment;

static bool
assess(Oid type, void *argument)
{
	Assessment *assessment = argument;
	ValueRisk	risk = own_risk(type, assessment->as_text);

	assessment->risk = Max(assessment->risk, risk);
	return risk == RISK_ANY;
}

static bool
is_aclitem(Oid type, void *unused)
{
	return type == ACLITEMOID;
}

ValueRisk
value_risk(Oid type, bool as_text)
{
	Assessment	assessment = {as_text, RISK_NONE};

	/* The nesting is counted only for plain JSON.  Within another type, quoting hides it. */
	if (type == JSONOID || type == JSONBOID)
		return RISK_NESTING;

	/* Within another type aclitemin() reads it, which refuses the number of a dropped role. */
	if (!name_reader_knows(type) && type_contains(type, is_aclitem, NULL))
		return RISK_ANY;
	(void) type_contains(type, assess, &assessment);
	return assessment.risk;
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
value_may_be_refused(ValueRisk risk, const char *bytes, uint32 length)
{
	if (risk == RISK_NONE || risk == RISK_ANY)
		return risk == RISK_ANY;
	return !is_ascii(bytes, length) ||
		(risk == RISK_NESTING && length > SAFE_LEVELS && has_many_levels(bytes, length));
}
