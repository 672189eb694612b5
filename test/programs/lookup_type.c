/*
 * lookup_type.c
 *	  The input function of a type that, like some of PostGIS and pgPointcloud, validates a value by a
 *	  query.  A value is stored as text, and must be among the rows of public.code.
 */
#include "postgres.h"

#include "executor/spi.h"
#include "fmgr.h"
#include "utils/builtins.h"

PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(lookup_in);

Datum
lookup_in(PG_FUNCTION_ARGS)
{
	char	   *value = PG_GETARG_CSTRING(0);

	SPI_connect();
	SPI_execute(psprintf("SELECT FROM public.code WHERE name = %s", quote_literal_cstr(value)), true, 1);
	if (SPI_processed == 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("unknown code \"%s\"", value)));
	SPI_finish();
	PG_RETURN_TEXT_P(cstring_to_text(value));
}
