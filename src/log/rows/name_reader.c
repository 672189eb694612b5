/*
 * name_reader.c
 *	  Reads the names of objects that this node may not have; see name_reader.h.
 *
 * The object may have been dropped here since the value was written, or may never have existed
 * here: a resync brings values that were written long ago.
 *
 * A name must always map to the same OID, since rows are looked up by it and a unique index may
 * cover it.
 *
 * Locks: only those that the type's input function takes briefly.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "log/rows/name_reader.h"

/* A server assigns the OIDs from here on last, after four billion others. */
#define FIRST_UNKNOWN_OBJECT ((Oid) 0xF0000000)

static Oid
number_of_unknown(const char *name)
{
	return FIRST_UNKNOWN_OBJECT | hash_bytes((const unsigned char *) name, (int) strlen(name));
}

static bool
is_unknown_object_error(int sqlerrcode)
{
	return ERRCODE_TO_CATEGORY(sqlerrcode) == ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION ||
		sqlerrcode == ERRCODE_INVALID_SCHEMA_NAME;
}

static Datum
look_up(char *name, Oid type)
{
	Attempt		attempt;
	Oid			input;
	Oid			parameter;
	volatile Datum object = 0;

	getTypeInputInfo(type, &input, &parameter);
	attempt_begin(&attempt);
	PG_TRY();
	{
		object = OidInputFunctionCall(input, name, parameter, -1);
		attempt_keep(&attempt);
	}
	PG_CATCH();
	{
		ErrorData  *error = attempt_failed(&attempt);

		if (!is_unknown_object_error(error->sqlerrcode))
			ReThrowError(error);
		object = ObjectIdGetDatum(number_of_unknown(name));
	}
	PG_END_TRY();
	return object;
}

static bool
is_number(const char *name)
{
	return name[0] != '\0' && strspn(name, "0123456789") == strlen(name);
}

/*
 * The other node sends a number for an object that it no longer has.  Here that OID may belong to
 * an unrelated object, so it is treated as an unknown name.
 */
static Oid
read_number(const char *name)
{
	Oid			number = (Oid) strtoul(name, NULL, 10);

	return number < FirstNormalObjectId || number >= FIRST_UNKNOWN_OBJECT ? number : number_of_unknown(name);
}

/* Reads a role as aclitemout() writes it, and moves *text to the "=" or the end that follows. */
static Oid
read_acl_role(const char **text)
{
	StringInfoData name;
	const char *c = *text;
	bool		is_quoted = false;
	Oid			role;

	initStringInfo(&name);
	for (; *c != '\0' && (is_quoted || *c != '='); c++)
	{
		if (*c != '"')
			appendStringInfoChar(&name, *c);
		else if (is_quoted && c[1] == '"')
			appendStringInfoChar(&name, *c++);
		else
			is_quoted = !is_quoted;
	}
	*text = c;
	if (name.len == 0)
		return ACL_ID_PUBLIC;
	role = name.len < NAMEDATALEN ? get_role_oid(name.data, true) : InvalidOid;
	if (OidIsValid(role))
		return role;
	return is_number(name.data) ? read_number(name.data) : number_of_unknown(name.data);
}

/*
 * aclitemin() refuses an unknown role, even the number that aclitemout() shows for a dropped one.
 * So it gets only the privileges of "grantee=privileges/grantor", with a grantor that exists.
 */
static Datum
read_aclitem(const char *text)
{
	Oid			grantee = read_acl_role(&text);
	int			length = (int) strcspn(text, "/");
	const char *grantor = text + length + (text[length] == '/');
	char	   *privileges = psprintf("%.*s/%s", length, text,
									  quote_identifier(GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false)));
	AclItem    *item = DatumGetAclItemP(DirectFunctionCall1(aclitemin, CStringGetDatum(privileges)));

	item->ai_grantee = grantee;
	item->ai_grantor = read_acl_role(&grantor);
	return PointerGetDatum(item);
}

static Datum
read_name(PG_FUNCTION_ARGS)
{
	char	   *name = PG_GETARG_CSTRING(0);
	Oid			type = PG_GETARG_OID(1);

	if (type == ACLITEMOID)
		return read_aclitem(name);
	return is_number(name) ? ObjectIdGetDatum(read_number(name)) : look_up(name, type);
}

bool
name_reader_is_name(Oid type)
{
	switch (type)
	{
		case ACLITEMOID:
		case REGPROCOID:
		case REGPROCEDUREOID:
		case REGOPEROID:
		case REGOPERATOROID:
		case REGCLASSOID:
		case REGCOLLATIONOID:
		case REGTYPEOID:
		case REGROLEOID:
		case REGNAMESPACEOID:
		case REGCONFIGOID:
		case REGDICTIONARYOID:
		case REGDATABASEOID:
			return true;
		default:
			return false;
	}
}

bool
name_reader_knows(Oid type)
{
	type = getBaseType(type);
	return name_reader_is_name(type) || name_reader_is_name(get_element_type(type));
}

/* Fills in the cache that array_in() would build on its first call, with our element reader. */
static void
install_for_elements(FmgrInfo *array_in, Oid type, MemoryContext context)
{
	ArrayMetaState *elements = MemoryContextAllocZero(context, sizeof(ArrayMetaState));

	get_type_io_data(type, IOFunc_input, &elements->typlen, &elements->typbyval,
					 &elements->typalign, &elements->typdelim, &elements->typioparam,
					 &elements->typiofunc);
	fmgr_info_cxt(elements->typiofunc, &elements->proc, context);
	elements->proc.fn_addr = read_name;
	elements->element_type = type;
	array_in->fn_extra = elements;
}

void
name_reader_install(FmgrInfo *input, Oid type, MemoryContext context)
{
	if (name_reader_is_name(type))
		input->fn_addr = read_name;
	else if (name_reader_is_name(get_element_type(type)))
		install_for_elements(input, get_element_type(type), context);
}
