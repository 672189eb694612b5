/*
 * geography.c
 *	  Reads a geography without spatial_ref_sys; see the header.
 *
 * PostGIS looks up every SRID except its default.  So it gets the value with the default SRID, and
 * validates all of it as usual.  ST_SetSRID(), which looks nothing up, then restores the real one.
 *
 * The binary form is EWKB, and the text form is the same in hexadecimal.  It begins with a byte for
 * the byte order, a 32-bit type and, if a flag in the type says so, the 32-bit SRID.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/transam.h"
#include "lib/stringinfo.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/util/c_functions.h"
#include "log/rows/geography.h"
#include "log/rows/type_parts.h"

#define DEFAULT_SRID 4326
#define HAS_SRID 0x20000000
#define TYPE_OFFSET 1
#define SRID_OFFSET 5
#define HEADER_BYTES 9

static PGFunction postgis_input;
static PGFunction postgis_receive;
static PGFunction postgis_set_srid;
static bool reads_container = false;

static uint32
exchange_number(char *header, int offset, uint32 number)
{
	uint32		before = 0;

	for (int i = 0; i < 4; i++)
	{
		int			shift = 8 * (header[0] == 0 ? 3 - i : i);

		before |= (uint32) (uint8) header[offset + i] << shift;
		header[offset + i] = (char) (number >> shift);
	}
	return before;
}

/* Puts the default SRID into an EWKB header, and returns the one that the value is to have. */
static int32
take_srid(char *header)
{
	uint32		type = exchange_number(header, TYPE_OFFSET, 0);

	(void) exchange_number(header, TYPE_OFFSET, type);
	return (type & HAS_SRID) != 0 ? (int32) exchange_number(header, SRID_OFFSET, DEFAULT_SRID) : DEFAULT_SRID;
}

static Datum
restore_srid(Datum value, int32 srid)
{
	if (srid <= 0 || srid == DEFAULT_SRID)
		return value;
	return DirectFunctionCall2(postgis_set_srid, value, Int32GetDatum(srid));
}

static Datum
read_text(PG_FUNCTION_ARGS)
{
	char	   *hex = pstrdup(PG_GETARG_CSTRING(0));
	char		header[HEADER_BYTES];
	int32		srid = DEFAULT_SRID;

	if (strspn(hex, "0123456789ABCDEFabcdef") >= 2 * HEADER_BYTES)
	{
		(void) hex_decode(hex, 2 * HEADER_BYTES, header);
		srid = take_srid(header);
		(void) hex_encode(header, HEADER_BYTES, hex);
	}
	fcinfo->args[0].value = CStringGetDatum(hex);
	return restore_srid(postgis_input(fcinfo), srid);
}

static Datum
read_binary(PG_FUNCTION_ARGS)
{
	StringInfo	source = (StringInfo) PG_GETARG_POINTER(0);
	StringInfoData copy;
	int32		srid;
	Datum		value;

	initStringInfo(&copy);
	appendBinaryStringInfo(&copy, source->data + source->cursor, source->len - source->cursor);
	srid = copy.len >= HEADER_BYTES ? take_srid(copy.data) : DEFAULT_SRID;
	fcinfo->args[0].value = PointerGetDatum(&copy);
	value = postgis_receive(fcinfo);
	source->cursor += copy.cursor;
	return restore_srid(value, srid);
}

static bool
reads_geography(Oid function)
{
	return function >= FirstNormalObjectId &&
		(c_function_is(function, "geography_in") || c_function_is(function, "geography_recv"));
}

void
geography_install(FmgrInfo *read)
{
	if (read->fn_addr == read_text || read->fn_addr == read_binary || !reads_geography(read->fn_oid))
		return;
	postgis_input = c_function_in_same_library(read->fn_oid, "geography_in");
	postgis_receive = c_function_in_same_library(read->fn_oid, "geography_recv");
	postgis_set_srid = c_function_in_same_library(read->fn_oid, "LWGEOM_set_srid");
	read->fn_addr = c_function_is(read->fn_oid, "geography_in") ? read_text : read_binary;
}

/* ---- within other types ---- */

static bool
is_geography(Oid type, void *unused)
{
	Oid			input;
	Oid			parameter;

	getTypeInputInfo(type, &input, &parameter);
	return reads_geography(input);
}

bool
type_contains_geography(Oid type)
{
	return !is_geography(type, NULL) && type_contains(type, is_geography, NULL);
}

Datum
geography_read_container(FmgrInfo *read, Datum source, Oid parameter)
{
	volatile Datum value = 0;

	Assert(!reads_container);
	reads_container = true;
	PG_TRY();
	{
		value = FunctionCall3(read, source, ObjectIdGetDatum(parameter), Int32GetDatum(-1));
	}
	PG_FINALLY();
	{
		reads_container = false;
	}
	PG_END_TRY();
	return value;
}

bool
geography_claims(Oid function)
{
	return reads_container && reads_geography(function);
}

void
geography_enter_function(FmgrInfo *function)
{
	if (reads_container)
		geography_install(function);
}
