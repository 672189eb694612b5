/*
 * column_check.c
 *	  Compares the column order of a table with another node's; see the header.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/util/internal_query.h"
#include "transaction/remote/column_check.h"

#define RESULT_COLUMNS 3

/*
 * For table $1.$2 and each row type within its columns: the name, the set of columns, and their order.
 * Names are joined, not cast to regclass, which would need privileges on the schema.
 */
static const char orders_query[] =
	"WITH RECURSIVE used (type) AS ("
	"SELECT c.reltype FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace"
	" WHERE n.nspname = $1::text AND c.relname = $2::text"
	" UNION SELECT part.type FROM used JOIN pg_type AS t ON t.oid = used.type, LATERAL ("
	"  SELECT t.typelem UNION ALL SELECT t.typbasetype"
	"  UNION ALL SELECT rngsubtype FROM pg_range WHERE t.oid IN (rngtypid, rngmultitypid)"
	"  UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0"
	" ) AS part (type) WHERE part.type <> 0)"
	" SELECT format_type(t.oid, NULL), array_agg(a.attname ORDER BY a.attname)::text,"
	"  string_agg(quote_ident(a.attname), ', ' ORDER BY a.attnum)"
	" FROM used JOIN pg_type AS t ON t.oid = used.type JOIN pg_attribute AS a ON a.attrelid = t.typrelid"
	" WHERE a.attnum > 0 AND NOT a.attisdropped GROUP BY t.oid ORDER BY format_type(t.oid, NULL) COLLATE \"C\"";

char *
column_order_difference(Oid relid, PeerConnection *peer, const char *node_name, RowHash *order)
{
	const char *names[2] = {get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid)};
	Oid			types[2] = {TEXTOID, TEXTOID};
	Datum		values[2];
	PeerResult *there;
	List	   *here;

	if (names[0] == NULL || names[1] == NULL)
		return NULL;			/* dropped meanwhile */
	values[0] = CStringGetTextDatum(names[0]);
	values[1] = CStringGetTextDatum(names[1]);
	here = internal_query_texts(orders_query, 2, types, values);
	there = peer_query(peer, orders_query, 2, names);
	for (int i = 0; i < list_length(here); i += RESULT_COLUMNS)
		for (int j = 0; j < there->row_count; j++)
		{
			char	  **row = there->rows[j];

			if (strcmp(row[0], list_nth(here, i)) != 0 || strcmp(row[1], list_nth(here, i + 1)) != 0 ||
				strcmp(row[2], list_nth(here, i + 2)) == 0)
				continue;
			if (order != NULL)
				*order = row_hash(row[2], strlen(row[2]));
			return psprintf("For %s, node \"%s\" has (%s) and this node has (%s).",
							row[0], node_name, row[2], (char *) list_nth(here, i + 2));
		}
	return NULL;
}
