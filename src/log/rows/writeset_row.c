/*
 * writeset_row.c
 *	  Rows and keys of a write set: a table's columns to bytes and back.  The bytes are described in writeset.h.
 *
 * Process: client backends write, the apply worker reads.  Must never put into the bytes what means something on this node only: OIDs of
 * user objects, the session's DateStyle or client encoding.
 *
 * Invariants
 *	 1. Reader and writer look at a column in the same way, because its way follows from its type alone.
 *	 2. What is stored by the reader equals what the writer saw: type modifiers and domain constraints held there and are not
 *		applied once more, since that could round or refuse what the log has decided.
 *	 3. A codec is not freed while a call uses it, though an invalidation may come in the middle of that call.
 *	 4. What is new can be read by the others: a value that was computed, not read, may be one that the type's own function refuses (a text in the encoding of another
 *		database, XML or JSON of many levels).  Where that cannot be excluded it is read here once, and the error is the writer's.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "tsearch/ts_type.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "base/node/config.h"
#include "base/node/log_format.h"
#include "base/util/c_functions.h"
#include "base/util/compat.h"
#include "base/util/fixed_settings.h"
#include "base/util/owner_privileges.h"
#include "base/util/relation_cache.h"
#include "log/rows/catalog_values.h"
#include "log/rows/compressed_value.h"
#include "log/rows/domain_checks.h"
#include "log/rows/geography.h"
#include "log/rows/name_reader.h"
#include "log/rows/object_names.h"
#include "log/rows/stored_jsonb.h"
#include "log/rows/type_parts.h"
#include "log/rows/value_risk.h"
#include "log/rows/writeset_row.h"

#define NO_GUC_LEVEL 0

/*
 * Checksums and copies need a row's plain form.  So only this much of a row is sent compressed, and
 * a row that is too large for them is still refused when it is written.
 */
#define MOST_COMPRESSED_BYTES (MaxAllocSize / 2)

typedef struct ColumnCodec
{
	AttrNumber	attribute;
	Oid			type;			/* below any domains */
	bool		as_text;
	bool		is_array;
	bool		sends_compressed;
	bool		needs_settings; /* its text depends on settings of the session */
	FmgrInfo	write;			/* send, or output function */
	FmgrInfo	read;			/* receive, or input function */
	Oid			read_parameter;
	PGFunction	late_send;		/* see find_late_binary_form(); NULL for other types */
	PGFunction	late_receive;
	bool		names_objects;	/* object_names.h */
	bool		contains_geography; /* geography.h */
	List	   *domains;		/* within the type, whose checks reading would run */
	ValueRisk	doubt;
} ColumnCodec;

typedef struct RelationCodec
{
	CachedRelation cached;
	int			users;			/* calls that use it right now */
	bool		names_objects;	/* in some column */
	bool		has_xml;		/* a column of that type */
	MemoryContext context;		/* of all that follows */
	List	   *composites;		/* OIDs of the relations that define the columns' composite types */
	int			column_count;
	ColumnCodec *columns;		/* live columns in order of attribute number */
	int			key_count;
	ColumnCodec **key_columns;	/* into columns, in index order */
} RelationCodec;

/* See watch_composites(). */
static void
note_invalidation(void *entry, Oid relid)
{
	RelationCodec *codec = entry;

	if (list_member_oid(codec->composites, relid))
		codec->cached.valid = false;
}

static RelationCache codecs = {"pg_quorum row codecs", sizeof(RelationCodec), note_invalidation};
static bool domains_are_trusted = false;
static Oid	type_read_back = InvalidOid;	/* during check_readable() */
static bool reading_back_queries = false;
static void (*name_callback) (bool of_role) = NULL;

/* ---- how a type travels ---- */

static bool
has_binary_form(Oid type)
{
	HeapTuple	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(type));
	Form_pg_type form;
	bool		result;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for type %u", type);
	form = (Form_pg_type) GETSTRUCT(tuple);
	result = OidIsValid(form->typsend) && OidIsValid(form->typreceive);
	ReleaseSysCache(tuple);
	return result;
}

/*
 * An array's binary form names its element type by OID, which is the same everywhere only if it was assigned by hand.  The receive
 * functions of int2vector and oidvector refuse what their send functions make of an empty one.
 */
bool
writeset_type_travels_as_text(Oid type)
{
	Oid			element_type;

	type = getBaseType(type);
	if (type_names_objects(type) || type == XMLOID || type == INT2VECTOROID || type == OIDVECTOROID ||
		!has_binary_form(type))
		return true;
	element_type = get_element_type(type);
	if (OidIsValid(element_type))
		return element_type >= FirstGenbkiObjectId || writeset_type_travels_as_text(element_type);
	switch (get_typtype(type))
	{
		case TYPTYPE_BASE:
			return false;
		case TYPTYPE_RANGE:
			return writeset_type_travels_as_text(get_range_subtype(type));
		case TYPTYPE_MULTIRANGE:
			return writeset_type_travels_as_text(get_range_subtype(get_multirange_range(type)));
		default:
			return true;
	}
}

/*
 * These types got their binary form in a version of their extension that a server may not have
 * installed, although its library has the functions.  From log format 8 on all servers use that form,
 * so that they read each other's rows and agree on checksums.  Either form is accepted.
 */
static void
find_late_binary_form(ColumnCodec *column, Oid relid)
{
	static const char *const types[] = {"cube", "lquery", "ltree", "ltxtq"};
	Oid			input;
	Oid			parameter;

	if (column->type < FirstNormalObjectId)
		return;
	getTypeInputInfo(column->type, &input, &parameter);
	for (int i = 0; i < lengthof(types); i++)
		if (c_function_is(input, psprintf("%s_in", types[i])))
		{
			/* The log has checksums of materialized views, which must not change with its format. */
			if (get_rel_relkind(relid) != RELKIND_MATVIEW)
				column->late_send = c_function_in_same_library(input, psprintf("%s_send", types[i]));
			column->late_receive = c_function_in_same_library(input, psprintf("%s_recv", types[i]));
		}
}

void
writeset_trust_domains(void)
{
	domains_are_trusted = true;
}

/* ---- empty tsqueries ---- */

/* tsqueryrecv(), which in some minor releases refuses the binary form of an empty one. */
static Datum
receive_tsquery(PG_FUNCTION_ARGS)
{
	StringInfo	source = (StringInfo) PG_GETARG_POINTER(0);
	TSQuery		query;

	if (source->len - source->cursor != sizeof(uint32) || memcmp(source->data + source->cursor, "\0\0\0\0", sizeof(uint32)) != 0)
		return tsqueryrecv(fcinfo);
	source->cursor = source->len;
	query = palloc0(HDRSIZETQ);
	SET_VARSIZE(query, HDRSIZETQ);
	return TSQueryGetDatum(query);
}

/* Has array_recv() read its elements by the function above: this is what it would note at its first call. */
static void
receive_array_of_tsquery(FmgrInfo *array_recv, MemoryContext context)
{
	ArrayMetaState *elements = MemoryContextAllocZero(context, sizeof(ArrayMetaState));

	get_type_io_data(TSQUERYOID, IOFunc_receive, &elements->typlen, &elements->typbyval, &elements->typalign, &elements->typdelim,
					 &elements->typioparam, &elements->typiofunc);
	fmgr_info_cxt(elements->typiofunc, &elements->proc, context);
	elements->proc.fn_addr = receive_tsquery;
	elements->element_type = TSQUERYOID;
	array_recv->fn_extra = elements;
}

/* ---- cache of codecs ---- */

static void
build_column(ColumnCodec *column, Form_pg_attribute attribute, MemoryContext context)
{
	Oid			write_function;
	Oid			read_function;
	bool		is_varlena;
	MemoryContext old_context;

	column->attribute = attribute->attnum;
	column->type = getBaseType(attribute->atttypid);
	column->as_text = writeset_type_travels_as_text(column->type);
	column->is_array = type_is_array(column->type);
	column->sends_compressed = type_may_be_compressed(column->type);
	column->needs_settings = column->as_text && get_typtype(column->type) != TYPTYPE_ENUM;
	if (column->as_text)
	{
		getTypeOutputInfo(column->type, &write_function, &is_varlena);
		getTypeInputInfo(column->type, &read_function, &column->read_parameter);
	}
	else
	{
		getTypeBinaryOutputInfo(column->type, &write_function, &is_varlena);
		getTypeBinaryInputInfo(column->type, &read_function, &column->read_parameter);
	}
	fmgr_info_cxt(write_function, &column->write, context);
	fmgr_info_cxt(read_function, &column->read, context);
	if (column->type == TSQUERYOID)
		column->read.fn_addr = receive_tsquery;
	else if (column->type == TSQUERYARRAYOID)
		receive_array_of_tsquery(&column->read, context);
	catalog_values_install(&column->read, column->type);
	find_late_binary_form(column, attribute->attrelid);
	geography_install(&column->read);
	column->contains_geography = type_contains_geography(column->type);
	column->names_objects = type_names_objects(column->type);
	name_reader_install(&column->read, column->type, context);
	old_context = MemoryContextSwitchTo(context);
	column->domains = domains_within(column->type);
	MemoryContextSwitchTo(old_context);
	column->doubt = value_risk(column->type, column->as_text);
}

static ColumnCodec *
find_column(RelationCodec *codec, AttrNumber attribute)
{
	for (int i = 0; i < codec->column_count; i++)
		if (codec->columns[i].attribute == attribute)
			return &codec->columns[i];
	elog(ERROR, "primary key has no column %d in its table", attribute);
}

/* A table without a primary key tells its rows apart by all their columns. */
static void
build_key(RelationCodec *codec, Relation relation)
{
	Oid			index_oid = primary_key_index(relation);
	Relation	index;

	if (!OidIsValid(index_oid))
	{
		codec->key_count = codec->column_count;
		codec->key_columns = MemoryContextAlloc(codec->context, Max(codec->key_count, 1) * sizeof(ColumnCodec *));
		for (int i = 0; i < codec->key_count; i++)
			codec->key_columns[i] = &codec->columns[i];
		return;
	}
	index = RelationIdGetRelation(index_oid);
	if (!RelationIsValid(index))
		elog(ERROR, "could not open primary key %u", index_oid);
	codec->key_count = IndexRelationGetNumberOfKeyAttributes(index);
	codec->key_columns = MemoryContextAlloc(codec->context, codec->key_count * sizeof(ColumnCodec *));
	for (int i = 0; i < codec->key_count; i++)
	{
		codec->key_columns[i] = find_column(codec, index->rd_index->indkey.values[i]);

		/* writeset_skip_change() needs equal keys to have equal bytes. */
		codec->key_columns[i]->sends_compressed = false;
	}
	RelationClose(index);
}

/* A change of a composite type sends no invalidation for the tables that store it. */
static void
watch_composites(RelationCodec *codec, TupleDesc descriptor)
{
	MemoryContext old_context = MemoryContextSwitchTo(codec->context);
	ListCell   *cell;

	for (int i = 0; i < descriptor->natts; i++)
	{
		if (TupleDescAttr(descriptor, i)->attisdropped)
			continue;
		codec->composites = composites_within(codec->composites, TupleDescAttr(descriptor, i)->atttypid);
		foreach(cell, codec->composites)
			relation_cache_watch(&codecs, lfirst_oid(cell));
	}
	MemoryContextSwitchTo(old_context);
}

static void
build_codec(RelationCodec *codec, Relation relation)
{
	TupleDesc	descriptor = RelationGetDescr(relation);

	codec->context = AllocSetContextCreate(CacheMemoryContext, "pg_quorum row codec", ALLOCSET_SMALL_SIZES);
	watch_composites(codec, descriptor);
	codec->column_count = 0;
	codec->names_objects = false;
	codec->has_xml = false;
	codec->columns = MemoryContextAllocZero(codec->context, Max(descriptor->natts, 1) * sizeof(ColumnCodec));
	for (int i = 0; i < descriptor->natts; i++)
		if (!TupleDescAttr(descriptor, i)->attisdropped)
		{
			build_column(&codec->columns[codec->column_count++], TupleDescAttr(descriptor, i), codec->context);
			codec->names_objects |= codec->columns[codec->column_count - 1].names_objects;
			codec->has_xml |= codec->columns[codec->column_count - 1].type == XMLOID;
		}
	build_key(codec, relation);
}

/*
 * The codec of a relation that the caller has open and locked; put_codec() gives it back.  A replaced one that is in use (or whose user
 * raised an error) is left to leak: that takes an invalidation in the middle of a type's own function.
 */
static RelationCodec *
get_codec(Relation relation)
{
	RelationCodec *codec = relation_cache_entry(&codecs, RelationGetRelid(relation));

	if (!codec->cached.valid)
	{
		codec->composites = NIL;
		if (codec->context != NULL && codec->users == 0)
			MemoryContextDelete(codec->context);
		codec->context = NULL;
		codec->users = 0;
		codec->cached.valid = true;	/* an invalidation while it is built makes it invalid again */
		PG_TRY();
		{
			build_codec(codec, relation);
		}
		PG_CATCH();
		{
			codec->cached.valid = false;
			PG_RE_THROW();
		}
		PG_END_TRY();
	}
	codec->users++;
	return codec;
}

static void
put_codec(RelationCodec *codec)
{
	if (codec->users > 0)
		codec->users--;
}

/* ---- settings ---- */

/* Returns what restore_settings() wants.  An error in between is undone by the end of the (sub)transaction. */
static int
fix_settings(bool needs_text_settings)
{
	bool		wrong_encoding = pg_get_client_encoding() != GetDatabaseEncoding();
	int			level;

	if (!needs_text_settings && !wrong_encoding)
		return NO_GUC_LEVEL;
	level = NewGUCNestLevel();
	if (wrong_encoding)			/* send functions convert text to the client's encoding */
		(void) set_config_option("client_encoding", GetDatabaseEncodingName(), PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	/* Any would be read right; but a row must give the same bytes on all nodes, or its checksums would differ. */
	if (needs_text_settings)
		fix_text_settings();
	return level;
}

static void
restore_settings(int level)
{
	if (level != NO_GUC_LEVEL)
		AtEOXact_GUC(true, level);
}

/* ---- writer ---- */

static void
put_bytes(StringInfo buffer, const char *bytes, Size length)
{
	pq_sendint32(buffer, (uint32) length);
	appendBinaryStringInfo(buffer, bytes, (int) length);
}

/* The most frequent types without their send functions; the bytes are the same. */
static bool
put_common_type(StringInfo buffer, Oid type, Datum value)
{
	switch (type)
	{
		case INT4OID:
			pq_sendint32(buffer, sizeof(int32));
			pq_sendint32(buffer, DatumGetInt32(value));
			return true;
		case INT8OID:
			pq_sendint32(buffer, sizeof(int64));
			pq_sendint64(buffer, DatumGetInt64(value));
			return true;
		case TEXTOID:
		case VARCHAROID:
		case BPCHAROID:
		case BYTEAOID:
			{
				struct varlena *plain = PG_DETOAST_DATUM_PACKED(value);

				put_bytes(buffer, VARDATA_ANY(plain), VARSIZE_ANY_EXHDR(plain));
				return true;
			}
		default:
			return false;
	}
}

/*
 * array_send() flags an array that has a null bitmap, even if its last NULL has been overwritten.  The other
 * nodes store it without one, so equal rows would get different encodings and checksums.
 */
static void
clear_stale_null_flag(bytea *sent, Datum array)
{
	char	   *flags = VARDATA(sent) + sizeof(int32);	/* after the number of dimensions */

	if (flags[sizeof(int32) - 1] != 0 && !array_contains_nulls(DatumGetArrayTypeP(array)))
		memset(flags, 0, sizeof(int32));
}

/* xml_out() drops a default declaration and a leading newline, but xml_in() stores what it is given. */
static void
put_text(StringInfo buffer, ColumnCodec *column, Datum value)
{
	char	   *sent = OutputFunctionCall(&column->write, value);
	uint8		format = WRITESET_COLUMN_TEXT;

	if (column->type == XMLOID)
	{
		char	   *stored = TextDatumGetCString(value);

		if (strcmp(stored, sent) != 0)
		{
			sent = stored;
			format = WRITESET_COLUMN_STORED_XML;
		}
	}
	pq_sendbyte(buffer, format);
	put_bytes(buffer, sent, strlen(sent));
}

static void
put_column(StringInfo buffer, ColumnCodec *column, TupleTableSlot *slot)
{
	int			i = column->attribute - 1;

	if (slot->tts_isnull[i])
	{
		pq_sendbyte(buffer, WRITESET_COLUMN_NULL);
		return;
	}
	if (column->late_send != NULL && log_format_in_force() >= LOG_FORMAT_LATE_BINARY_FORMS)
	{
		bytea	   *bytes = DatumGetByteaP(DirectFunctionCall1(column->late_send, slot->tts_values[i]));

		pq_sendbyte(buffer, WRITESET_COLUMN_BINARY);
		put_bytes(buffer, VARDATA(bytes), VARSIZE(bytes) - VARHDRSZ);
		return;
	}
	if (column->as_text)
	{
		put_text(buffer, column, slot->tts_values[i]);
		return;
	}
	pq_sendbyte(buffer, WRITESET_COLUMN_BINARY);
	if (!put_common_type(buffer, column->type, slot->tts_values[i]))
	{
		bytea	   *bytes = SendFunctionCall(&column->write, slot->tts_values[i]);

		if (column->is_array)
			clear_stale_null_flag(bytes, slot->tts_values[i]);
		put_bytes(buffer, VARDATA(bytes), VARSIZE(bytes) - VARHDRSZ);
	}
}

static void check_readable(Relation relation, ColumnCodec *column, bool is_text, char *bytes, uint32 length);

/* Its format and length stand before the value. */
static void
check_column(StringInfo buffer, int start, Relation relation, ColumnCodec *column)
{
	int			value = start + 1 + (int) sizeof(uint32);

	if (buffer->len >= value && value_may_be_refused(column->doubt, buffer->data + value, buffer->len - value))
		check_readable(relation, column, buffer->data[start] != WRITESET_COLUMN_BINARY,
					   buffer->data + value, buffer->len - value);
}

/*
 * Sends the value as it is stored, if that is compressed and the other nodes will accept it.
 * *plain_bytes is how much of the row has been sent in that way.
 */
static bool
put_compressed(StringInfo buffer, Relation relation, ColumnCodec *column, TupleTableSlot *slot,
			   uint64 *plain_bytes)
{
	int			i = column->attribute - 1;
	struct varlena *compressed;
	struct varlena *plain;
	uint64		length;
	bool		is_sent = true;

	if (!column->sends_compressed || slot->tts_isnull[i] ||
		(compressed = compressed_value_fetch(slot->tts_values[i])) == NULL)
		return false;

	/* Whatever the reader will check is checked here first, or it would stop all other nodes. */
	plain = compressed_value_expand(compressed);
	length = VARSIZE(plain) - VARHDRSZ;
	if (column->type == JSONBOID)
		is_sent = stored_jsonb_is_valid(plain, &length);
	else if (value_may_be_refused(column->doubt, VARDATA(plain), (uint32) length))
		check_readable(relation, column, false, VARDATA(plain), (uint32) length);
	is_sent &= *plain_bytes + length <= MOST_COMPRESSED_BYTES;
	if (is_sent)
	{
		*plain_bytes += length;
		pq_sendbyte(buffer, WRITESET_COLUMN_COMPRESSED);
		compressed_value_put(buffer, compressed);
	}
	pfree(plain);
	pfree(compressed);
	return is_sent;
}

/* Compares bytes, not by an operator: 1.0 and 1.00 are equal, but an UPDATE can change one to the other. */
static bool
is_unchanged(int i, TupleTableSlot *slot, TupleTableSlot *old_slot)
{
	Form_pg_attribute column = TupleDescAttr(slot->tts_tupleDescriptor, i);
	Datum		value = slot->tts_values[i];
	Datum		old_value = old_slot->tts_values[i];

	if (slot->tts_isnull[i] || old_slot->tts_isnull[i])
		return false;

	/* This compares TOAST pointers, and fetches nothing. */
	if (datumIsEqual(value, old_value, column->attbyval, column->attlen))
		return true;

	/* Logical decoding shows a value that was stored again, and omits one that kept its pointer. */
	if (quorum_cluster_slots && column->attlen == -1 && VARATT_IS_EXTERNAL(DatumGetPointer(old_value)))
		return false;

	/* An ORM writes all columns back, under new pointers.  Only values of equal size are fetched. */
	return column->attlen == -1 && datum_image_eq(value, old_value, false, -1);
}

/* Leaves out what is as in old_slot, unless that is NULL. */
static void
put_row(StringInfo buffer, Relation relation, RelationCodec *codec, TupleTableSlot *slot, bool is_new,
		TupleTableSlot *old_slot)
{
	bool		needs_settings = false;
	uint64		plain_bytes = 0;
	int			level;

	slot_getallattrs(slot);
	if (old_slot != NULL)
		slot_getallattrs(old_slot);
	for (int i = 0; i < codec->column_count; i++)
		needs_settings |= codec->columns[i].needs_settings;
	level = fix_settings(needs_settings);
	pq_sendint16(buffer, codec->column_count);
	for (int i = 0; i < codec->column_count; i++)
	{
		int			start = buffer->len;

		if (old_slot != NULL && is_unchanged(codec->columns[i].attribute - 1, slot, old_slot))
		{
			pq_sendbyte(buffer, WRITESET_COLUMN_SAME);
			continue;
		}
		if (is_new && put_compressed(buffer, relation, &codec->columns[i], slot, &plain_bytes))
			continue;
		put_column(buffer, &codec->columns[i], slot);
		if (is_new)
			check_column(buffer, start, relation, &codec->columns[i]);
	}
	restore_settings(level);
}

void
writeset_put_row(StringInfo buffer, Relation relation, TupleTableSlot *slot)
{
	RelationCodec *codec = get_codec(relation);

	put_row(buffer, relation, codec, slot, false, NULL);
	put_codec(codec);
}

void
writeset_set_name_callback(void (*callback) (bool of_role))
{
	name_callback = callback;
}

/* A value that is as in old_slot is not encoded.  That slot may be NULL. */
static void
announce_name(const ColumnCodec *column, TupleTableSlot *slot, TupleTableSlot *old_slot)
{
	int			i = column->attribute - 1;

	if (!column->names_objects || name_callback == NULL)
		return;
	slot_getallattrs(slot);
	if (old_slot != NULL)
		slot_getallattrs(old_slot);
	if (!slot->tts_isnull[i] && (old_slot == NULL || !is_unchanged(i, slot, old_slot)) &&
		value_has_changeable_name(column->type, slot->tts_values[i]))
		name_callback(value_names_role(column->type, slot->tts_values[i]));
}

void
writeset_put_new_row(StringInfo buffer, Relation relation, TupleTableSlot *slot, TupleTableSlot *old_slot)
{
	RelationCodec *codec = get_codec(relation);
	bool		names_objects = codec->names_objects;

	for (int i = 0; names_objects && i < codec->column_count; i++)
		announce_name(&codec->columns[i], slot, old_slot);
	put_codec(codec);
	if (names_objects)
		object_names_check(relation, slot, old_slot);
	codec = get_codec(relation);
	put_row(buffer, relation, codec, slot, true, old_slot);
	put_codec(codec);
}

static void
put_key(StringInfo buffer, Relation relation, TupleTableSlot *slot, bool is_for_log)
{
	RelationCodec *codec = get_codec(relation);
	bool		needs_settings = false;
	uint64		plain_bytes = 0;
	int			level;

	slot_getallattrs(slot);
	for (int i = 0; i < codec->key_count; i++)
		needs_settings |= codec->key_columns[i]->needs_settings;
	level = fix_settings(needs_settings);
	pq_sendint16(buffer, codec->key_count);
	for (int i = 0; i < codec->key_count; i++)
	{
		ColumnCodec *column = codec->key_columns[i];
		int			start = buffer->len;
		bool		has_names = is_for_log && column->names_objects;

		if (is_for_log && put_compressed(buffer, relation, column, slot, &plain_bytes))
			continue;
		if (has_names)
			announce_name(column, slot, NULL);
		put_column(buffer, column, slot);

		/* The key was readable when it was stored, but an object may have been dropped since. */
		if (has_names)
			check_column(buffer, start, relation, column);
	}
	restore_settings(level);
	put_codec(codec);
}

void
writeset_put_key(StringInfo buffer, Relation relation, TupleTableSlot *slot)
{
	put_key(buffer, relation, slot, false);
}

void
writeset_put_old_key(StringInfo buffer, Relation relation, TupleTableSlot *slot)
{
	put_key(buffer, relation, slot, true);
}

/* ---- comparison ---- */

static uint8
read_format(WriteSetReader *reader, bool may_be_same)
{
	uint8		format = writeset_read_u8(reader);

	if (format != WRITESET_COLUMN_NULL && format != WRITESET_COLUMN_BINARY &&
		format != WRITESET_COLUMN_TEXT && format != WRITESET_COLUMN_SAME &&
		format != WRITESET_COLUMN_COMPRESSED && format != WRITESET_COLUMN_STORED_XML)
		writeset_malformed("unknown format of a column");
	if (format == WRITESET_COLUMN_SAME && !may_be_same)
		writeset_malformed("a column is marked as unchanged outside the new row of an update");
	return format;
}

/* Returns its format. */
static uint8
skip_column(WriteSetReader *reader, bool may_be_same)
{
	uint8		format = read_format(reader, may_be_same);

	if (format != WRITESET_COLUMN_NULL && format != WRITESET_COLUMN_SAME)
		(void) writeset_take(reader, writeset_read_u32(reader));
	return format;
}

/*
 * xml is compared in its output form, which is all that a replica has of a value from before log
 * format 5.  That form may begin with a newline, which the next output would drop, so a search ignores
 * all of them.  Checksums cannot, because they must be those of earlier releases.
 */
static void
put_comparable_xml(StringInfo result, uint8 format, const char *bytes, int length, bool is_search)
{
	char	   *printed = format == WRITESET_COLUMN_TEXT ? pnstrdup(bytes, length) :
		DatumGetCString(DirectFunctionCall1(xml_out, PointerGetDatum(cstring_to_text_with_len(bytes, length))));
	const char *start = is_search ? printed + strspn(printed, "\n") : printed;

	pq_sendbyte(result, WRITESET_COLUMN_TEXT);
	put_bytes(result, start, strlen(start));
}

/* Of what names objects, a hash keeps only whether it is NULL. */
static void
take_comparable(StringInfo result, WriteSetReader *reader, const ColumnCodec *column, bool is_search)
{
	int			start = reader->data.cursor;
	int			value = start + 1 + (int) sizeof(uint32);
	uint8		format = skip_column(reader, false);

	if (column->names_objects && !is_search)
		pq_sendbyte(result, format);
	else if (column->type == XMLOID && format != WRITESET_COLUMN_NULL)
		put_comparable_xml(result, format, reader->data.data + value, reader->data.cursor - value, is_search);
	else
		appendBinaryStringInfo(result, reader->data.data + start, reader->data.cursor - start);
}

static const char *
comparable_bytes(Relation relation, const char *bytes, uint32 *length, bool is_key, bool is_search)
{
	RelationCodec *codec = get_codec(relation);
	int			count = is_key ? codec->key_count : codec->column_count;
	WriteSetReader reader;
	StringInfoData result;

	if (codec->has_xml || (codec->names_objects && !is_search))
	{
		initStringInfo(&result);
		writeset_read_rows_begin(&reader, bytes, *length);
		if (writeset_read_u16(&reader) != count)
			writeset_malformed("a row to compare has another number of columns");
		if (!codec->names_objects)	/* other releases hash such a row whole */
			pq_sendint16(&result, count);
		for (int i = 0; i < count; i++)
			take_comparable(&result, &reader, is_key ? codec->key_columns[i] : &codec->columns[i], is_search);
		pfree(reader.data.data);
		bytes = result.data;
		*length = (uint32) result.len;
	}
	put_codec(codec);
	return bytes;
}

RowHash
writeset_hash_row(Relation relation, const char *bytes, uint32 length)
{
	const char *comparable = comparable_bytes(relation, bytes, &length, false, false);

	return row_hash(comparable, length);
}

bool
writeset_rows_are_equal(Relation relation, const StringInfoData *a, const StringInfoData *b)
{
	uint32		a_length = (uint32) a->len;
	uint32		b_length = (uint32) b->len;
	const char *a_bytes = comparable_bytes(relation, a->data, &a_length, false, true);
	const char *b_bytes = comparable_bytes(relation, b->data, &b_length, false, true);

	return a_length == b_length && memcmp(a_bytes, b_bytes, a_length) == 0;
}

bool
writeset_has_xml(Relation relation)
{
	RelationCodec *codec = get_codec(relation);
	bool		has_xml = codec->has_xml;

	put_codec(codec);
	return has_xml;
}

uint32
writeset_bucket(Relation relation, const char *key, uint32 length, uint32 bucket_count)
{
	const char *comparable = comparable_bytes(relation, key, &length, true, false);

	return row_bucket(comparable, length, bucket_count);
}

/* ---- reader ---- */

static void
report_mismatch(Relation relation, AttrNumber attribute, const char *what)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATATYPE_MISMATCH),
			 errmsg("column \"%s\" of table \"%s\" differs from the log's",
					NameStr(TupleDescAttr(RelationGetDescr(relation), attribute - 1)->attname),
					RelationGetRelationName(relation)),
			 errdetail_internal("%s", what)));
}

/* `bytes` has one byte to spare; receive functions of containers rely on a zero there, as text input does. */
static Datum
read_value(Relation relation, ColumnCodec *column, bool is_text, char *bytes, uint32 length)
{
	char		saved = bytes[length];
	Datum		value;

	bytes[length] = '\0';
	if (is_text)
	{
		Oid			input;
		Oid			parameter;

		(void) pg_verifymbstr(bytes, length, false);
		if (column->as_text && column->contains_geography)
			value = geography_read_container(&column->read, CStringGetDatum(bytes), column->read_parameter);
		else if (column->as_text)
			value = InputFunctionCall(&column->read, bytes, column->read_parameter, -1);
		else
		{
			getTypeInputInfo(column->type, &input, &parameter);
			value = OidInputFunctionCall(input, bytes, parameter, -1);
		}
	}
	else
	{
		StringInfoData source;

		source.data = bytes;
		source.len = length;
		source.maxlen = length + 1;
		source.cursor = 0;
		Assert(!column->as_text || column->late_receive != NULL);
		if (column->as_text)
			value = DirectFunctionCall1(column->late_receive, PointerGetDatum(&source));
		else if (column->contains_geography)
			value = geography_read_container(&column->read, PointerGetDatum(&source), column->read_parameter);
		else
			value = ReceiveFunctionCall(&column->read, &source, column->read_parameter, -1);
		if (source.cursor != source.len)
			report_mismatch(relation, column->attribute, "Bytes are left after reading the value in its binary form.");
	}
	bytes[length] = saved;
	return value;
}

typedef struct ReadingBack
{
	Relation	relation;
	ColumnCodec *column;
} ReadingBack;

static void
explain_reading_back(void *argument)
{
	const ReadingBack *reading = argument;

	errcontext("reading column \"%s\" of replicated table \"%s\" as the other nodes do",
			   NameStr(TupleDescAttr(RelationGetDescr(reading->relation), reading->column->attribute - 1)->attname),
			   RelationGetRelationName(reading->relation));
}

/* The other nodes would stand still at the error.  Checks of domains were done when the value was made, with the settings of the session. */
static void
check_readable(Relation relation, ColumnCodec *column, bool is_text, char *bytes, uint32 length)
{
	ReadingBack reading = {relation, column};
	ErrorContextCallback on_error = {error_context_stack, explain_reading_back, &reading};
	HiddenChecks *hidden = domain_checks_hide(column->domains);

	error_context_stack = &on_error;
	PG_TRY();
	{
		catalog_values_check(column->type, bytes, length);
		type_read_back = column->type;
		reading_back_queries = false;
		(void) read_value(relation, column, is_text, bytes, length);
		if (reading_back_queries)
		{
			OwnerPrivileges saved;

			/* A query's result also depends on the role and the search path. */
			owner_privileges_assume(&saved, relation->rd_rel->relowner);
			fix_text_settings();
			(void) read_value(relation, column, is_text, bytes, length);
			owner_privileges_restore(&saved);
		}
	}
	PG_FINALLY();
	{
		type_read_back = InvalidOid;
		domain_checks_show(hidden);
	}
	PG_END_TRY();
	error_context_stack = on_error.previous;
}

pg_attribute_hot Oid
writeset_note_query(void)
{
	reading_back_queries = true;
	return type_read_back;
}

/* A key is only compared, perhaps with many rows, so it is returned in its plain form. */
static Datum
read_compressed(WriteSetReader *reader, Relation relation, ColumnCodec *column, bool is_key)
{
	uint32		length = writeset_read_u32(reader);
	struct varlena *compressed;
	struct varlena *plain;
	uint64		text_length;

	if (!type_may_be_compressed(column->type))
		report_mismatch(relation, column->attribute, "The column's type is not replicated in compressed form.");
	plain = compressed_value_read(writeset_take(reader, length), length, &compressed);
	if (column->type != JSONBOID)
		pfree(DatumGetPointer(read_value(relation, column, false, VARDATA(plain), VARSIZE(plain) - VARHDRSZ)));
	else if (!stored_jsonb_is_valid(plain, &text_length))
		writeset_malformed("invalid compressed jsonb value");
	if (compressed == NULL || is_key)
		return PointerGetDatum(plain);
	pfree(plain);
	return PointerGetDatum(compressed);
}

/* Adds a column that was left out to *unchanged.  If that pointer is NULL, none may be left out. */
static void
read_column(WriteSetReader *reader, Relation relation, ColumnCodec *column, TupleTableSlot *slot,
			bool is_key, Bitmapset **unchanged)
{
	int			i = column->attribute - 1;
	uint8		format = read_format(reader, unchanged != NULL);
	uint32		length;

	if (format == WRITESET_COLUMN_NULL)
		return;
	if (format == WRITESET_COLUMN_SAME)
	{
		*unchanged = bms_add_member(*unchanged, i);
		return;
	}
	if (format == WRITESET_COLUMN_COMPRESSED)
	{
		slot->tts_values[i] = read_compressed(reader, relation, column, is_key);
		slot->tts_isnull[i] = false;
		return;
	}

	/* Every type has an input function, but an older version of its extension may have no other. */
	if (format == WRITESET_COLUMN_STORED_XML ? column->type != XMLOID :
		format == WRITESET_COLUMN_TEXT ? !column->as_text && column->type < FirstNormalObjectId :
		column->as_text && column->late_receive == NULL)
		report_mismatch(relation, column->attribute, "The column's type has a different transfer format on this node.");
	length = writeset_read_u32(reader);
	if (domains_are_trusted && column->domains != NIL)
		domain_checks_ignore(column->domains);

	/* Looking up a name takes no lock, and a streaming worker's transaction may predate a rename. */
	if (column->names_objects)
		AcceptInvalidationMessages();
	slot->tts_values[i] = read_value(relation, column, format != WRITESET_COLUMN_BINARY,
									 writeset_take(reader, length), length);
	slot->tts_isnull[i] = false;
}

static void
check_column_count(WriteSetReader *reader, Relation relation, int expected, const char *what)
{
	uint16		count = writeset_read_u16(reader);

	if (count != expected)
		ereport(ERROR,
				(errcode(ERRCODE_DATATYPE_MISMATCH),
				 errmsg("table \"%s\" differs from the log's", RelationGetRelationName(relation)),
				 errdetail("The table's %s has %d columns here and %d in the log.", what, expected, count)));
}

static void
clear_slot(TupleTableSlot *slot)
{
	ExecClearTuple(slot);
	memset(slot->tts_values, 0, slot->tts_tupleDescriptor->natts * sizeof(Datum));
	memset(slot->tts_isnull, true, slot->tts_tupleDescriptor->natts * sizeof(bool));
}

static void
read_row(WriteSetReader *reader, Relation relation, TupleTableSlot *slot, Bitmapset **unchanged)
{
	RelationCodec *codec = get_codec(relation);

	clear_slot(slot);
	check_column_count(reader, relation, codec->column_count, "row");
	for (int i = 0; i < codec->column_count; i++)
		read_column(reader, relation, &codec->columns[i], slot, false, unchanged);
	ExecStoreVirtualTuple(slot);
	put_codec(codec);
}

void
writeset_read_row(WriteSetReader *reader, Relation relation, TupleTableSlot *slot)
{
	read_row(reader, relation, slot, NULL);
}

Bitmapset *
writeset_read_updated_row(WriteSetReader *reader, Relation relation, TupleTableSlot *slot)
{
	Bitmapset  *unchanged = NULL;

	read_row(reader, relation, slot, &unchanged);
	return unchanged;
}

/* A TOAST pointer is taken over as it is, so heap_update() keeps the stored value. */
void
writeset_complete_row(TupleTableSlot *row, const Bitmapset *unchanged, TupleTableSlot *old_row)
{
	if (unchanged == NULL)
		return;
	slot_getallattrs(old_row);
	for (int i = -1; (i = bms_next_member(unchanged, i)) >= 0;)
	{
		row->tts_values[i] = old_row->tts_values[i];
		row->tts_isnull[i] = old_row->tts_isnull[i];
	}
}

static void
skip_row(WriteSetReader *reader, bool may_be_same)
{
	for (int count = writeset_read_u16(reader); count > 0; count--)
		(void) skip_column(reader, may_be_same);
}

void
writeset_skip_row(WriteSetReader *reader)
{
	skip_row(reader, false);
}

void
writeset_skip_updated_row(WriteSetReader *reader)
{
	skip_row(reader, true);
}

/* A column as it is in the write set, with its format and length. */
typedef struct EncodedColumn
{
	const char *bytes;
	int			length;
} EncodedColumn;

static void
locate_columns(WriteSetReader *reader, int count, bool may_be_same, EncodedColumn *columns)
{
	for (EncodedColumn *column = columns; column < columns + count; column++)
	{
		int			start = reader->data.cursor;

		(void) skip_column(reader, may_be_same);
		*column = (EncodedColumn) {reader->data.data + start, reader->data.cursor - start};
	}
}

uint32
writeset_skip_change(WriteSetReader *reader, Relation relation, WriteSetOperation operation,
					 bool *changes_key)
{
	static EncodedColumn old_key[MaxHeapAttributeNumber];
	static EncodedColumn new_row[MaxHeapAttributeNumber];
	RelationCodec *codec = get_codec(relation);
	uint32		hash = RelationGetRelid(relation);

	if (operation != WRITESET_INSERT)
	{
		check_column_count(reader, relation, codec->key_count, "primary key");
		locate_columns(reader, codec->key_count, false, old_key);
	}
	if (operation != WRITESET_DELETE)
	{
		check_column_count(reader, relation, codec->column_count, "row");
		locate_columns(reader, codec->column_count, operation == WRITESET_UPDATE, new_row);
	}
	*changes_key = false;
	for (int i = 0; i < codec->key_count; i++)
	{
		const EncodedColumn *in_row = &new_row[codec->key_columns[i] - codec->columns];
		const EncodedColumn *key = operation == WRITESET_INSERT ? in_row : &old_key[i];

		hash = hash_combine(hash, hash_bytes((const unsigned char *) key->bytes, key->length));
		if (operation == WRITESET_UPDATE && in_row->bytes[0] != WRITESET_COLUMN_SAME)
			*changes_key |= in_row->length != key->length ||
				memcmp(in_row->bytes, key->bytes, key->length) != 0;
	}
	put_codec(codec);
	return hash;
}

void
writeset_read_key(WriteSetReader *reader, Relation relation, TupleTableSlot *slot)
{
	RelationCodec *codec = get_codec(relation);

	clear_slot(slot);
	check_column_count(reader, relation, codec->key_count, "primary key");
	for (int i = 0; i < codec->key_count; i++)
		read_column(reader, relation, codec->key_columns[i], slot, true, NULL);
	ExecStoreVirtualTuple(slot);
	put_codec(codec);
}
