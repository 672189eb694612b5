/*
 * toast_check.c
 *	  Finds the tables that cannot store long values; see the header.
 *
 * Locks: ACCESS SHARE on the catalogs.
 */
#include "postgres.h"

#include "nodes/value.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/internal_query.h"
#include "schema/definitions/definition_compare.h"
#include "schema/definitions/toast_check.h"

/* A heap table certainly needs a TOAST table if a column has no length limit. */
#define DAMAGED_TABLES \
	" FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace" \
	" WHERE c.relkind IN ('r', 'm') AND n.nspname !~ '^pg_'" \
	" AND n.nspname NOT IN ('quorum', 'information_schema')" \
	" AND CASE WHEN c.reltoastrelid <> 0" \
	"  THEN NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.reltoastrelid AND indisvalid)" \
	"  ELSE c.relam = (SELECT oid FROM pg_am WHERE amname = 'heap')" \
	"   AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attlen = -1 AND atttypmod = -1" \
	"    AND attstorage <> 'p' AND attgenerated <> 'v' AND NOT attisdropped) END" \
	" AND NOT EXISTS (SELECT FROM pg_seclabel WHERE provider = '" LOCAL_OBJECT_PROVIDER "'" \
	"  AND (classoid, objoid) IN ((c.tableoid, c.oid), (n.tableoid, n.oid)))"

static const char of_schema_query[] = "SELECT c.oid" DAMAGED_TABLES " AND $1 IN (n.nspname, '')";

/* $1: the replicated schemas, which a peer may not read.  No quotes, which depend on the major version. */
static const char replicated_query[] =
	"SELECT n.nspname || '.' || c.relname" DAMAGED_TABLES " AND $1::text[] && ARRAY[n.nspname::text, '']";

List *
toast_check_damaged(const char *schema_name)
{
	List	   *relids = NIL;
	ListCell   *cell;

	foreach(cell, internal_query_texts(of_schema_query, TEXT_PARAMETER(schema_name)))
		relids = lappend_oid(relids, atooid(lfirst(cell)));
	return relids;
}

/* As an array literal. */
static const char *
replicated_schemas(void)
{
	if (!replicated_schemas_exist())
		return "{}";
	return internal_query_value("SELECT ARRAY(SELECT schema_name FROM quorum.replicated_schema)", 0, NULL, NULL);
}

/* Returns String nodes. */
static List *
damaged_here(void)
{
	List	   *names = NIL;
	ListCell   *cell;

	foreach(cell, internal_query_texts(replicated_query, TEXT_PARAMETER(replicated_schemas())))
		names = lappend(names, makeString(lfirst(cell)));
	return names;
}

void
toast_check_copy(void)
{
	List	   *names = damaged_here();

	if (names != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table %s lacks its TOAST table or a valid index on it", strVal(linitial(names))),
				 errdetail("This node could not store long values."),
				 errhint("If the error persists, rebuild this node with \"quorumctl join --rebuild\".")));
}

List *
toast_check_compare(PeerConnection *peer)
{
	const char *schemas = replicated_schemas();
	PeerResult *answer = peer_query(peer, replicated_query, 1, &schemas);
	List	   *here = damaged_here();
	List	   *there = NIL;
	List	   *differences = NIL;
	ListCell   *cell;

	for (int i = 0; i < answer->row_count; i++)
		if (answer->rows[i][0] != NULL)
			there = lappend(there, makeString(answer->rows[i][0]));
	foreach(cell, list_union(here, there))
	{
		DefinitionDifference *difference = palloc0(sizeof(DefinitionDifference));

		difference->line.object = psprintf("table %s", strVal(lfirst(cell)));
		difference->line.property = "TOAST index";
		difference->line.value = list_member(here, lfirst(cell)) ? "missing" : "valid";
		difference->other_value = list_member(there, lfirst(cell)) ? "missing" : "valid";
		differences = lappend(differences, difference);
	}
	return differences;
}
