/*
 * compressed_value.c
 *	  See compressed_value.h.  Process: client backends write, and apply reads.  Locks: none.
 *
 * Must never let a value be stored that has not been decompressed here once: the damage would show
 * only when a query reads it.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/toast_compression.h"
#include "access/toast_internals.h"
#include "catalog/pg_type.h"
#include "libpq/pqformat.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/util/compat.h"
#include "base/util/file_bytes.h"
#include "log/rows/compressed_value.h"
#include "log/rows/lz4_block.h"

#define HEADER_BYTES (1 + sizeof(uint32))
#define HIGHEST_RATIO 255		/* of lz4; that of pglz is lower */
#define OVERREAD_BYTES 2		/* old minor releases read that far past truncated pglz data */

#ifndef SERVER_HAS_LZ4			/* a test builds this file for a server without */
#ifdef USE_LZ4
#define SERVER_HAS_LZ4 true
#else
#define SERVER_HAS_LZ4 false
#endif
#endif

bool
type_may_be_compressed(Oid type)
{
	return type == JSONBOID || type == JSONOID || type == TEXTOID || type == VARCHAROID ||
		type == BPCHAROID || type == BYTEAOID;
}

uint64
toasted_bytes_to_send(TupleTableSlot *row, TupleTableSlot *old_row)
{
	uint64		bytes = 0;

	slot_getallattrs(row);
	if (old_row != NULL)
		slot_getallattrs(old_row);
	for (int i = 0; i < row->tts_tupleDescriptor->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(row->tts_tupleDescriptor, i);
		Datum		value = row->tts_values[i];
		Oid			type;

		if (column->attisdropped || column->attlen != -1 || row->tts_isnull[i] ||
			!VARATT_IS_EXTERNAL_ONDISK(DatumGetPointer(value)))
			continue;

		/* A value of the old size may be unchanged, and is then not sent. */
		if (old_row != NULL && !old_row->tts_isnull[i] &&
			toast_raw_datum_size(value) == toast_raw_datum_size(old_row->tts_values[i]))
			continue;

		/* Other types, and jsonb that is not compressed, are sent in a form that can be shorter. */
		type = getBaseType(column->atttypid);
		if (type == JSONBOID ?
			toast_get_compression_id((struct varlena *) DatumGetPointer(value)) != TOAST_INVALID_COMPRESSION_ID :
			type_may_be_compressed(type))
			bytes += toast_datum_size(value);
	}
	return bytes;
}

struct varlena *
compressed_value_fetch(Datum value)
{
	struct varlena *stored = (struct varlena *) DatumGetPointer(value);
	ToastCompressionId method = toast_get_compression_id(stored);

	if (method != TOAST_PGLZ_COMPRESSION_ID && method != TOAST_LZ4_COMPRESSION_ID)
		return NULL;
	if (VARATT_IS_EXTERNAL(stored))
		return detoast_external_attr(stored);
	return memcpy(palloc(VARSIZE(stored)), stored, VARSIZE(stored));
}

void
compressed_value_put(StringInfo buffer, const struct varlena *compressed)
{
	uint32		length = VARSIZE(compressed) - VARHDRSZ_COMPRESSED;
	bool		is_lz4 = TOAST_COMPRESS_METHOD(compressed) == TOAST_LZ4_COMPRESSION_ID;

	pq_sendint32(buffer, HEADER_BYTES + length);
	pq_sendbyte(buffer, is_lz4 ? TOAST_LZ4_COMPRESSION : TOAST_PGLZ_COMPRESSION);
	pq_sendint32(buffer, TOAST_COMPRESS_EXTSIZE(compressed));
	appendBinaryStringInfo(buffer, (const char *) compressed + VARHDRSZ_COMPRESSED, (int) length);
}

static void
report_corrupt(void)
{
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("a compressed value is corrupt")));
}

struct varlena *
compressed_value_expand(struct varlena *compressed)
{
	struct varlena *plain = detoast_attr(compressed);

	/* The server accepts lz4 data that ends too early. */
	if (VARSIZE(plain) - VARHDRSZ != TOAST_COMPRESS_EXTSIZE(compressed))
		report_corrupt();
	return repalloc_huge(plain, (Size) VARSIZE(plain) + 1);
}

struct varlena *
compressed_value_read(const char *bytes, uint32 length, struct varlena **compressed)
{
	char		method;
	uint32		plain_length;
	struct varlena *plain;

	if (length <= HEADER_BYTES)
		report_corrupt();
	method = bytes[0];
	plain_length = get_uint32((const uint8 *) bytes + 1);
	bytes += HEADER_BYTES;
	length -= HEADER_BYTES;

	/* The server tells a compressed value in a TOAST table by its being shorter than the plain one. */
	if ((method != TOAST_PGLZ_COMPRESSION && method != TOAST_LZ4_COMPRESSION) ||
		plain_length <= length + VARHDRSZ_COMPRESSED - VARHDRSZ ||
		plain_length > (uint64) length * HIGHEST_RATIO || plain_length >= MaxAllocSize - VARHDRSZ)
		report_corrupt();
	if (method == TOAST_LZ4_COMPRESSION && !SERVER_HAS_LZ4)
	{
		plain = palloc(VARHDRSZ + plain_length + 1);
		SET_VARSIZE(plain, VARHDRSZ + plain_length);
		if (!lz4_block_decompress(bytes, length, VARDATA(plain), plain_length))
			report_corrupt();
		*compressed = NULL;
		return plain;
	}
	*compressed = palloc0(VARHDRSZ_COMPRESSED + length + OVERREAD_BYTES);
	SET_VARSIZE_COMPRESSED(*compressed, VARHDRSZ_COMPRESSED + length);
	TOAST_COMPRESS_SET_SIZE_AND_COMPRESS_METHOD(*compressed, plain_length,
												method == TOAST_LZ4_COMPRESSION ?
												TOAST_LZ4_COMPRESSION_ID : TOAST_PGLZ_COMPRESSION_ID);
	memcpy((char *) *compressed + VARHDRSZ_COMPRESSED, bytes, length);
	return compressed_value_expand(*compressed);
}
