/*
 * catalog_difference.c
 *	  See catalog_difference.h.  One node tells its facts, the other one compares them with its own: neither reads the other's tables.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/array.h"
#include "utils/builtins.h"

#include "base/catalog/local_objects.h"
#include "base/util/internal_query.h"
#include "transaction/remote/catalog_difference.h"

/* Rows that were set aside in a local schema are in no copy's way. */
#define IN_SCHEMA \
	"(n.nspname = $1 OR ($1 = '' AND n.nspname !~ '^pg_' AND n.nspname NOT IN ('quorum', 'information_schema')" \
	" AND NOT (n.nspname ~ '^set_aside_[0-9]+$' AND EXISTS (SELECT FROM pg_catalog.pg_seclabel" \
	"  WHERE classoid = n.tableoid AND objoid = n.oid AND provider = '" LOCAL_OBJECT_PROVIDER "'))))"

const char schema_contents_query[] =
	"SELECT pg_catalog.string_agg(name, ', ') FROM (SELECT pg_catalog.format('%I.%I', n.nspname, c.relname) AS name FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace"
	" WHERE " IN_SCHEMA " AND c.relkind NOT IN ('i', 'I', 't') AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')"
	" UNION ALL SELECT pg_catalog.format('%I.%I()', n.nspname, p.proname) FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_namespace AS n ON n.oid = p.pronamespace"
	" WHERE " IN_SCHEMA " AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = 'pg_proc'::regclass AND objid = p.oid AND deptype = 'e')"
	" UNION ALL SELECT pg_catalog.format('%I.%I', n.nspname, t.typname) FROM pg_catalog.pg_type AS t JOIN pg_catalog.pg_namespace AS n ON n.oid = t.typnamespace"
	" WHERE " IN_SCHEMA " AND t.typtype IN ('d', 'e', 'r') AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = 'pg_type'::regclass AND objid = t.oid AND deptype = 'e')"
	" LIMIT 5) AS found";

/* $1: "name version" or names, a line each. */
const char missing_packages_query[] =
	"SELECT pg_catalog.string_agg(package, ', ') FROM pg_catalog.regexp_split_to_table($1, E'\\n') AS package"
	" WHERE package NOT IN (SELECT name || ' ' || version FROM pg_catalog.pg_available_extension_versions UNION SELECT name FROM pg_catalog.pg_available_extensions)";

const char replicated_schemas_subquery[] =
	"(SELECT n.oid FROM pg_catalog.pg_namespace AS n, quorum.replicated_schema AS s"
	" WHERE s.schema_name = n.nspname OR (s.schema_name = '' AND n.nspname !~ '^pg_'"
	" AND n.nspname NOT IN ('quorum', 'information_schema')"
	" AND n.oid NOT IN (SELECT objoid FROM pg_catalog.pg_seclabel"
	" WHERE provider = '" LOCAL_OBJECT_PROVIDER "'"
	" AND classoid = 'pg_catalog.pg_namespace'::pg_catalog.regclass)))";

char *
catalog_difference_there(PeerConnection *peer, const char *facts_query, const char *difference_query)
{
	PeerResult *answer = peer_query(peer, facts_query, 0, NULL);

	if (answer->row_count != 1 || answer->rows[0][0] == NULL)
		return NULL;
	return internal_query_value(difference_query, TEXT_PARAMETER(answer->rows[0][0]));
}

List *
catalog_differences_of(const List *calls, const char *facts_query, const List *relids, const char *difference_query)
{
	Datum	   *oids = palloc(list_length(relids) * sizeof(Datum));
	Datum		array;
	const char *facts;
	List	   *differing = NIL;
	ListCell   *cell;

	foreach(cell, relids)
		oids[foreach_current_index(cell)] = ObjectIdGetDatum(lfirst_oid(cell));
	array = PointerGetDatum(construct_array(oids, list_length(relids), OIDOID, sizeof(Oid), true, TYPALIGN_INT));
	facts = calls != NIL ? internal_query_value(facts_query, 1, (Oid[]) {OIDARRAYOID}, &array) : NULL;
	if (facts == NULL)
		return NIL;
	held_peers_query(calls, peer_receive, difference_query, 1, &facts);
	foreach(cell, calls)
	{
		PeerCall   *call = lfirst(cell);

		if (call->answer->row_count == 1 && call->answer->rows[0][0] != NULL)
			differing = lappend(differing, call);
	}
	return differing;
}
