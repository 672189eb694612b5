/*
 * current_entry.c
 *	  Tracks the entry, table and row that the apply worker is processing, for its own messages and
 *	  for those of the transactions that block it.
 *
 * Runs in the apply worker and the lock watcher.  A transaction that is aborted for holding a lock
 * is told which row the worker needed.  Formatting every row's key would slow the worker down, and
 * it cannot do so while it waits for a lock.  So it only records a pointer to the row, which costs
 * two stores.  When its timer finds it waiting, the handler copies the key's values to shared
 * memory.  The lock watcher formats them with the output functions of common types, which need no
 * catalog.  Keys of other types and long keys are not shown.
 *
 * Must never read the recorded row unless the worker is waiting for a lock, because only then is
 * the row stable.
 *
 * Locks: none.  The single writer makes the version odd while it writes, and the single reader
 * discards a copy during which the version changed.
 */
#include "postgres.h"

#include "access/genam.h"
#include "catalog/pg_type.h"
#include "port/atomics.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/node/shmem.h"
#include "tables/apply_internal.h"
#include "tables/current_entry.h"

#define MAX_SHOWN_COLUMNS 8
#define VALUES_LENGTH 512

struct ShownKey
{
	Oid			relid;
	int			column_count;	/* 0: not to be shown */
	struct
	{
		char		name[NAMEDATALEN];
		AttrNumber	attribute;
		Oid			type;		/* the base type, if a domain */
		int16		length;
		bool		by_value;
	}			columns[MAX_SHOWN_COLUMNS];
};

typedef struct CurrentEntry
{
	uint64		index;			/* 0: none */
	uint32		origin;
	bool		has_table;
	Oid			relid;			/* The table whose names are cached across entries, or InvalidOid. */
	char		schema_name[NAMEDATALEN];
	char		table_name[NAMEDATALEN];
	const ShownKey *key;
	const TupleTableSlot *row;	/* NULL: none */
} CurrentEntry;

/* In shared memory. */
typedef struct WantedLock
{
	pg_atomic_uint32 version;	/* odd: being written */
	uint64		log_index;
	uint32		origin;
	bool		has_table;
	char		schema_name[NAMEDATALEN];
	char		table_name[NAMEDATALEN];
	ShownKey	key;			/* column_count 0: no row */
	int			offsets[MAX_SHOWN_COLUMNS]; /* of each column's value, aligned; -1: NULL */
	char		values[VALUES_LENGTH] pg_attribute_aligned(MAXIMUM_ALIGNOF);
} WantedLock;

bool		apply_is_tentative = false;

static CurrentEntry current;
static WantedLock *wanted = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u32(&wanted->version, 0);
}

const SharedArea current_entry_area = {
	.name = "pg_quorum wanted lock",
	.pointer = &wanted,
	.size = sizeof(WantedLock),
	.initialize = initialize_shared
};

/* ---- apply worker: recording its position ---- */

void
apply_note_table(const char *schema_name, const char *table_name)
{
	current.row = NULL;
	current.relid = InvalidOid;
	current.has_table = table_name != NULL;
	strlcpy(current.schema_name, schema_name ? schema_name : "", NAMEDATALEN);
	strlcpy(current.table_name, table_name ? table_name : "", NAMEDATALEN);
}

/* Called for each row. */
void
apply_note_relation(Oid relid)
{
	if (relid != current.relid)
	{
		char	   *name = get_rel_name(relid);

		apply_note_table(name != NULL ? get_namespace_name(get_rel_namespace(relid)) : NULL, name);
		current.relid = relid;
	}
	current.has_table = true;
}

void
apply_note_entry(uint64 index, uint32 origin)
{
	current.index = index;
	current.origin = origin;
	current.row = NULL;
	current.has_table = false;
	if (index == 0)
		current.relid = InvalidOid;	/* the table may be renamed before the next use */
}

uint64
apply_noted_index(void)
{
	return current.index;
}

uint32
apply_noted_origin(void)
{
	return current.origin;
}

void
apply_note_row(const ShownKey *key, const TupleTableSlot *row)
{
	current.key = key;
	current.row = row;
}

void
apply_add_error_context(void)
{
	const char *action = apply_is_tentative ? "confirming" : "applying";

	if (current.index == 0)
		return;
	if (current.has_table)
		errcontext("%s log index %llu of node %u, table %s.%s",
				   action, (unsigned long long) current.index, current.origin,
				   current.schema_name, current.table_name);
	else
		errcontext("%s log index %llu of node %u", action, (unsigned long long) current.index, current.origin);
}

char *
apply_describe_place(void)
{
	StringInfoData text;

	initStringInfo(&text);
	if (current.index != 0)
		appendStringInfo(&text, "entry %llu of node %u", (unsigned long long) current.index, current.origin);
	if (current.has_table)
		appendStringInfo(&text, "%stable %s.%s", text.len > 0 ? ", " : "", current.schema_name, current.table_name);
	if (text.len > 0)
		appendStringInfoString(&text, ": ");
	return text.data;
}

/* ---- keys ---- */

/* Output functions that read no catalog: the lock watcher has no database. */
static const struct
{
	Oid			type;
	PGFunction	output;
}			shown_types[] = {
	{INT4OID, int4out}, {INT8OID, int8out}, {INT2OID, int2out}, {OIDOID, oidout},
	{TEXTOID, textout}, {VARCHAROID, varcharout}, {BPCHAROID, bpcharout}, {NAMEOID, nameout},
	{UUIDOID, uuid_out}, {NUMERICOID, numeric_out}, {BOOLOID, boolout}, {BYTEAOID, byteaout},
	{DATEOID, date_out}, {TIMEOID, time_out}, {TIMESTAMPOID, timestamp_out}, {TIMESTAMPTZOID, timestamptz_out}
};

static PGFunction
output_function(Oid type)
{
	for (int i = 0; i < lengthof(shown_types); i++)
		if (shown_types[i].type == type)
			return shown_types[i].output;
	return NULL;
}

ShownKey *
apply_make_shown_key(Relation relation, Oid primary_key)
{
	ShownKey   *key = palloc0(sizeof(ShownKey));
	Relation	index;
	int			count;
	bool		is_shown;

	key->relid = RelationGetRelid(relation);
	if (!OidIsValid(primary_key))
		return key;
	index = index_open(primary_key, AccessShareLock);
	count = IndexRelationGetNumberOfKeyAttributes(index);
	is_shown = count <= MAX_SHOWN_COLUMNS;
	for (int i = 0; is_shown && i < count; i++)
	{
		Form_pg_attribute attribute = TupleDescAttr(RelationGetDescr(relation), index->rd_index->indkey.values[i] - 1);

		strlcpy(key->columns[i].name, NameStr(attribute->attname), NAMEDATALEN);
		key->columns[i].attribute = attribute->attnum;
		key->columns[i].type = getBaseType(attribute->atttypid);
		key->columns[i].length = attribute->attlen;
		key->columns[i].by_value = attribute->attbyval;
		is_shown = output_function(key->columns[i].type) != NULL;
	}
	key->column_count = is_shown ? count : 0;
	index_close(index, AccessShareLock);
	return key;
}

/* ---- apply worker: while it waits for a lock, in a signal handler ---- */

static Size
value_size(int16 length, bool by_value, Datum value)
{
	if (by_value)
		return sizeof(Datum);
	return length == -1 ? VARSIZE_ANY(DatumGetPointer(value)) : (Size) length;
}

/* Returns false if the values do not fit. */
static bool
copy_values(const ShownKey *key, const TupleTableSlot *row)
{
	Size		used = 0;

	for (int i = 0; i < key->column_count; i++)
	{
		int			place = key->columns[i].attribute - 1;
		bool		by_value = key->columns[i].by_value;
		Datum		value = row->tts_values[place];
		Size		size;

		wanted->offsets[i] = -1;
		if (row->tts_isnull[place])
			continue;
		size = value_size(key->columns[i].length, by_value, value);
		if (size > VALUES_LENGTH - used)
			return false;
		memcpy(wanted->values + used, by_value ? (void *) &value : DatumGetPointer(value), size);
		wanted->offsets[i] = (int) used;
		used = Min(MAXALIGN(used + size), VALUES_LENGTH);
	}
	return true;
}

void
apply_publish_place(void)
{
	const TupleTableSlot *row = current.row;

	pg_atomic_fetch_add_u32(&wanted->version, 1);
	wanted->log_index = current.index;
	wanted->origin = current.origin;
	wanted->has_table = current.has_table;
	memcpy(wanted->schema_name, current.schema_name, NAMEDATALEN);
	memcpy(wanted->table_name, current.table_name, NAMEDATALEN);
	wanted->key.column_count = 0;
	if (row != NULL && !TTS_EMPTY(row) && copy_values(current.key, row))
		wanted->key = *current.key;
	pg_atomic_fetch_add_u32(&wanted->version, 1);
}

/* ---- lock watcher ---- */

static void
append_value(StringInfo text, const WantedLock *lock, int column)
{
	const char *place = lock->values + lock->offsets[column];
	Datum		value = PointerGetDatum(place);

	if (lock->offsets[column] < 0)
	{
		appendStringInfoString(text, "null");
		return;
	}
	if (lock->key.columns[column].by_value)
		memcpy(&value, place, sizeof(Datum));
	appendStringInfoString(text,
						   DatumGetCString(DirectFunctionCall1(output_function(lock->key.columns[column].type),
															   value)));
}

/* Formats the key as PostgreSQL does: "(a, b)=(1, 2)". */
static char *
key_text(const WantedLock *lock)
{
	StringInfoData text;

	initStringInfo(&text);
	for (int i = 0; i < lock->key.column_count; i++)
		appendStringInfo(&text, "%s%s", i == 0 ? "(" : ", ", lock->key.columns[i].name);
	for (int i = 0; i < lock->key.column_count; i++)
	{
		appendStringInfoString(&text, i == 0 ? ")=(" : ", ");
		append_value(&text, lock, i);
	}
	if (text.len > 0)
		appendStringInfoChar(&text, ')');
	return text.data;
}

/* Returns false if a concurrent write made the copy inconsistent. */
static bool
read_wanted(WantedLock *lock)
{
	uint32		version = pg_atomic_read_u32(&wanted->version);

	pg_read_barrier();
	memcpy(lock, wanted, sizeof(WantedLock));
	pg_read_barrier();
	return version % 2 == 0 && pg_atomic_read_u32(&wanted->version) == version;
}

void
apply_describe_wanted_lock(AbortMark *mark)
{
	WantedLock	lock;
	char	   *text;

	if (!read_wanted(&lock) || lock.log_index == 0)
		return;
	mark->log_index = lock.log_index;
	shmem_member_name(lock.origin, mark->node_name, NAMEDATALEN);
	if (!lock.has_table)
		return;
	strlcpy(mark->schema_name, lock.schema_name, NAMEDATALEN);
	strlcpy(mark->table_name, lock.table_name, NAMEDATALEN);
	text = key_text(&lock);
	if (strlen(text) < ABORT_MARK_KEY_LENGTH)
		strlcpy(mark->key, text, ABORT_MARK_KEY_LENGTH);
	mark->relid = lock.key.relid;
}
