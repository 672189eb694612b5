/*
 * name_reader.c
 *	  Reads names of objects that this node may not have.  See the header.
 *
 * The object may have been dropped here since the value was written elsewhere, or never have been here: in a copy of a table come values that were written long ago.
 *
 * Must give the same number for the same name: rows are found by it, and a unique index may be on it.
 *
 * Locks: those of the type's own input function, none that lasts.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "utils/array.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/util/attempt.h"
#include "log/rows/name_reader.h"

/* Numbers from here on are the last that a server gives to objects, after four billion others. */
#define FIRST_UNKNOWN_OBJECT ((Oid) 0xF0000000)

static Oid
number_of_unknown(const char *name)
{
	return FIRST_UNKNOWN_OBJECT | hash_bytes((const unsigned char *) name, (int) strlen(name));
}

static bool
says_unknown(int sqlerrcode)
{
	return ERRCODE_TO_CATEGORY(sqlerrcode) == ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION || sqlerrcode == ERRCODE_INVALID_SCHEMA_NAME;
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

		if (!says_unknown(error->sqlerrcode))
			ReThrowError(error);
		object = ObjectIdGetDatum(number_of_unknown(name));
	}
	PG_END_TRY();
	return object;
}

/* A number stands for an object that the other node does not have any more; here it may be that of quite another one. */
static Datum
read_name(PG_FUNCTION_ARGS)
{
	char	   *name = PG_GETARG_CSTRING(0);
	Oid			number;

	if (name[0] == '\0' || strspn(name, "0123456789") != strlen(name))
		return look_up(name, PG_GETARG_OID(1));
	number = (Oid) strtoul(name, NULL, 10);
	PG_RETURN_OID(number < FirstNormalObjectId || number >= FIRST_UNKNOWN_OBJECT ? number : number_of_unknown(name));
}

bool
name_reader_is_name(Oid type)
{
	switch (type)
	{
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

/* What array_in() would note at its first call. */
static void
install_for_elements(FmgrInfo *array_in, Oid type, MemoryContext context)
{
	ArrayMetaState *elements = MemoryContextAllocZero(context, sizeof(ArrayMetaState));

	get_type_io_data(type, IOFunc_input, &elements->typlen, &elements->typbyval, &elements->typalign, &elements->typdelim, &elements->typioparam, &elements->typiofunc);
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
