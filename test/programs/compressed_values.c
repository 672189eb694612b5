/*
 * compressed_values.c
 *	  Reads compressed values as a server without lz4 does, and damages them.
 *
 * Compiled together with the sources that it tests, with SERVER_HAS_LZ4 defined as false.
 */
#include "postgres.h"

#include "common/pg_prng.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/jsonb.h"
#include "utils/memutils.h"

#include "base/util/compat.h"
#include "log/rows/compressed_value.h"
#include "log/rows/lz4_block.h"
#include "log/rows/stored_jsonb.h"

PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(read_without_lz4);
PG_FUNCTION_INFO_V1(lz4_block);
PG_FUNCTION_INFO_V1(damage_jsonb);

/* (anyelement): the value as such a node would store it, or NULL if that is compressed. */
Datum
read_without_lz4(PG_FUNCTION_ARGS)
{
	struct varlena *compressed = compressed_value_fetch(PG_GETARG_DATUM(0));
	struct varlena *plain;
	StringInfoData sent;

	if (compressed == NULL)
		elog(ERROR, "the value is not compressed");
	initStringInfo(&sent);
	compressed_value_put(&sent, compressed);
	plain = compressed_value_read(sent.data + sizeof(uint32), sent.len - sizeof(uint32), &compressed);
	if (compressed != NULL)
		PG_RETURN_NULL();
	PG_RETURN_POINTER(plain);
}

/* (block bytea, plain_length int): NULL if the block is refused. */
Datum
lz4_block(PG_FUNCTION_ARGS)
{
	bytea	   *block = PG_GETARG_BYTEA_P(0);
	int			length = PG_GETARG_INT32(1);
	bytea	   *plain = palloc(VARHDRSZ + length);

	SET_VARSIZE(plain, VARHDRSZ + length);
	if (!lz4_block_decompress(VARDATA(block), VARSIZE(block) - VARHDRSZ, VARDATA(plain), length))
		PG_RETURN_NULL();
	PG_RETURN_BYTEA_P(plain);
}

/* An accepted value must have a text within the bound, which the server reads back unchanged. */
static bool
is_accepted(struct varlena *value)
{
	uint64		bound;
	char	   *text;
	Datum		again;

	if (!stored_jsonb_is_valid(value, &bound))
		return false;
	text = DatumGetCString(DirectFunctionCall1(jsonb_out, PointerGetDatum(value)));
	if (strlen(text) > bound)
		elog(ERROR, "the text is longer than its bound");
	again = DirectFunctionCall1(jsonb_in, CStringGetDatum(text));
	if (!DatumGetBool(DirectFunctionCall2(jsonb_eq, again, PointerGetDatum(value))))
		elog(ERROR, "an accepted value differs from its text: %s", text);
	return true;
}

/* (jsonb, rounds int): how many damaged copies were accepted; -1 if the value itself is refused. */
Datum
damage_jsonb(PG_FUNCTION_ARGS)
{
	struct varlena *original = PG_DETOAST_DATUM_COPY(PG_GETARG_DATUM(0));
	uint32		size = VARSIZE(original);
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "damage", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	int			accepted = is_accepted(original) ? 0 : -1;
	pg_prng_state random;

	pg_prng_seed(&random, 1);
	for (int round = 0; accepted >= 0 && round < PG_GETARG_INT32(1); round++)
	{
		char	   *copy = memcpy(palloc(size), original, size);

		for (int i = 0; i <= round % 2; i++)
			copy[pg_prng_uint64_range(&random, VARHDRSZ, size - 1)] ^= 1 << pg_prng_uint64_range(&random, 0, 7);
		accepted += is_accepted((struct varlena *) copy);
		MemoryContextReset(context);
	}
	MemoryContextSwitchTo(old_context);
	PG_RETURN_INT32(accepted);
}
