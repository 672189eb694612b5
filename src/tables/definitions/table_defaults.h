/*
 * table_defaults.h
 *	  Gives a copy of a table the origin's defaults, identity columns and sequence types, and keeps its rows.
 *
 * Process: apply worker; client backends, as a trial.  Inside a transaction, as a superuser who searches
 * pg_catalog only.
 */
#ifndef QUORUM_TABLE_DEFAULTS_H
#define QUORUM_TABLE_DEFAULTS_H

#include "postgres.h"

/*
 * A query with a row for each column of a table, and the sequence that the column owns.  Two columns take their
 * values in the same way if `form` is equal.  It omits the names of sequences, which may differ between nodes.
 */
#define COLUMN_DEFAULTS(table) \
	"SELECT attname::text AS name, attidentity::text AS identity, value," \
	" concat(attidentity, ':', regexp_replace(value, 'nextval\\(''[^)]*\\)', 'nextval', 'g')) AS form," \
	" seqrelid::regclass::text AS sequence, seqtypid::regtype::text AS type, seqmin AS minimum, seqmax AS maximum," \
	" format('START %s INCREMENT %s MINVALUE %s MAXVALUE %s CACHE %s %s CYCLE', seqstart, seqincrement, seqmin," \
	"  seqmax, seqcache, CASE WHEN NOT seqcycle THEN 'NO' END) AS options" \
	" FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)" \
	" CROSS JOIN pg_get_expr(adbin, adrelid) AS value" \
	" LEFT JOIN LATERAL (SELECT s.* FROM pg_depend JOIN pg_sequence AS s ON seqrelid = objid" \
	"  WHERE (classid, refclassid) = ('pg_class'::regclass, 'pg_class'::regclass) AND deptype IN ('a', 'i')" \
	"  AND (refobjid, refobjsubid) = (attrelid, attnum) ORDER BY deptype DESC, objid DESC LIMIT 1) AS owned ON true" \
	" WHERE attrelid = " table " AND attnum > 0 AND NOT attisdropped AND attgenerated = ''"

/* Those rows for table $1, as one JSON array. */
extern const char table_defaults_query[];

/*
 * `wanted` is this server's result of that query for a table with the same columns; it is trusted.  The
 * functions in its defaults run as `role`.  The table must not be replicated at that moment.
 */
extern void table_defaults_take(Oid relid, const char *wanted, Oid role);

#endif							/* QUORUM_TABLE_DEFAULTS_H */
