/*
 * state_check.c
 *	  Compares the validity of indexes and the memberships of roles; see the header.
 *
 * Both nodes run the same plain queries, so the peer may have an older release or another major version.
 *
 * Locks: ACCESS SHARE on the catalogs.
 */
#include "postgres.h"

#include "access/transam.h"

#include "base/catalog/replicated_schemas.h"
#include "base/util/internal_query.h"
#include "schema/definitions/definition_text.h"
#include "schema/definitions/state_check.h"

/* Each query returns an object, a property and its value. */
#define COLUMN_COUNT 3

/*
 * The indexes that must be invalid on all nodes (INDEX_LEFT_INVALID in invalid_indexes.h).  Those that
 * await a build on one node, or may have failed only there, are problems of another kind.
 */
static const char invalid_indexes_query[] =
	"SELECT format('index %I.%I', nspname, relname), 'validity', 'invalid'"
	" FROM pg_index JOIN pg_class AS c ON c.oid = indexrelid"
	" JOIN pg_namespace AS n ON n.oid = relnamespace"
	" WHERE NOT indisvalid AND relkind = 'i' AND NOT (indislive AND NOT indisready"
	"  AND (indcheckxmin OR (NOT indisunique AND (indexprs IS NOT NULL OR indpred IS NOT NULL))))";

#define MEMBER_OF "member of "

/*
 * From version 16 on, a membership has a row for each grantor, and CREATE ROLE adds one for its caller
 * that has neither INHERIT nor SET.  Earlier versions lack those columns, hence to_jsonb().
 */
static const char memberships_query[] =
	"SELECT format('role %I', m.rolname), format('" MEMBER_OF "%I', g.rolname),"
	"  CASE WHEN bool_or(admin_option) THEN 'with admin option' ELSE 'true' END"
	" FROM pg_auth_members AS a JOIN pg_roles AS m ON m.oid = member JOIN pg_roles AS g ON g.oid = roleid"
	" WHERE NOT to_jsonb(a) @> '{\"inherit_option\": false, \"set_option\": false}'"
	" GROUP BY m.rolname, g.rolname";

static List *
add_line(List *lines, const char *object, const char *property, char *value)
{
	DefinitionLine *line;

	if (object == NULL || property == NULL || value == NULL)
		return lines;
	line = palloc(sizeof(DefinitionLine));
	*line = (DefinitionLine) {definition_plain_names(object), definition_plain_names(property), value,
							  DEFINITION_GENERAL};
	return lappend(lines, line);
}

static List *
read_here(const char *query)
{
	List	   *cells = internal_query_texts(query, 0, NULL, NULL);
	List	   *lines = NIL;

	for (int i = 0; i < list_length(cells); i += COLUMN_COUNT)
		lines = add_line(lines, list_nth(cells, i), list_nth(cells, i + 1), list_nth(cells, i + 2));
	definitions_sort(lines);
	return lines;
}

static List *
read_there(PeerConnection *peer, const char *query)
{
	PeerResult *answer = peer_query(peer, query, 0, NULL);
	List	   *lines = NIL;

	for (int i = 0; i < answer->row_count && answer->column_count == COLUMN_COUNT; i++)
		lines = add_line(lines, answer->rows[i][0], answer->rows[i][1], answer->rows[i][2]);
	definitions_sort(lines);
	return lines;
}

/* Returns a DefinitionDifference for each line that the nodes do not share; a missing one is empty. */
static List *
compare_answers(PeerConnection *peer, const char *query)
{
	List	   *here = read_here(query);
	List	   *there = read_there(peer, query);
	List	   *differences = NIL;
	ListCell   *cell;

	foreach(cell, list_concat_copy(here, there))
	{
		const DefinitionLine *line = lfirst(cell);
		const DefinitionLine *own = definitions_find(here, line->object, line->property);
		const DefinitionLine *other = definitions_find(there, line->object, line->property);
		DefinitionDifference *difference;

		if (own != NULL && other != NULL && (line == other || strcmp(own->value, other->value) == 0))
			continue;
		difference = palloc(sizeof(DefinitionDifference));
		difference->line = *line;
		difference->line.value = own != NULL ? own->value : "";
		difference->other_value = other != NULL ? other->value : "";
		differences = lappend(differences, difference);
	}
	return differences;
}

/* Local objects have no lines. */
static bool
is_on_both(const char *object, const NodeDefinitions *here, const NodeDefinitions *there)
{
	return definitions_find(here->lines, object, DEFINITION_EXISTS) != NULL &&
		definitions_find(there->lines, object, DEFINITION_EXISTS) != NULL;
}

static List *
compare_indexes(PeerConnection *peer, const NodeDefinitions *here, const NodeDefinitions *there)
{
	List	   *differences = NIL;
	ListCell   *cell;

	foreach(cell, compare_answers(peer, invalid_indexes_query))
	{
		DefinitionDifference *difference = lfirst(cell);
		const char *index = difference->line.object;
		bool		is_invalid_here = difference->line.value[0] != '\0';

		/* The other node's index must be valid, and only the lines of an invalid one are optional. */
		if (!is_on_both(index, here, there) ||
			definitions_find((is_invalid_here ? there : here)->lines, index, DEFINITION_EXISTS)->is_optional)
			continue;
		difference->line.value = is_invalid_here ? "invalid" : "valid";
		difference->other_value = is_invalid_here ? "valid" : "invalid";
		differences = lappend(differences, difference);
	}
	return differences;
}

static List *
compare_memberships(PeerConnection *peer, const NodeDefinitions *here, const NodeDefinitions *there)
{
	/* The roles of initdb have no lines, but every node has them. */
	List	   *built_in = read_here("SELECT format('role %I', rolname), '', '' FROM pg_roles"
									 " WHERE oid < " CppAsString2(FirstNormalObjectId));
	List	   *differences = NIL;
	ListCell   *cell;

	foreach(cell, compare_answers(peer, memberships_query))
	{
		DefinitionDifference *difference = lfirst(cell);
		const char *group;

		if (strncmp(difference->line.property, MEMBER_OF, strlen(MEMBER_OF)) != 0)
			continue;
		group = psprintf("role %s", difference->line.property + strlen(MEMBER_OF));

		/* A node keeps its own login for the other nodes in this group (database_properties.c). */
		if (strcmp(group, "role quorum_peer") == 0)
			continue;
		if (is_on_both(difference->line.object, here, there) &&
			(is_on_both(group, here, there) || definitions_find(built_in, group, NULL) != NULL))
			differences = lappend(differences, difference);
	}
	return differences;
}

List *
state_check_compare(PeerConnection *peer, const NodeDefinitions *here, const NodeDefinitions *there)
{
	List	   *differences = compare_indexes(peer, here, there);

	if (database_capture_is_complete())
		differences = list_concat(differences, compare_memberships(peer, here, there));
	return differences;
}
