/*
 * definition_compare.c
 *	  Compares the definitions of two nodes; see the header.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "schema/definitions/definition_compare.h"

static List *
add_difference(List *differences, const DefinitionLine *line, char *value, char *other_value)
{
	DefinitionDifference *difference = palloc(sizeof(DefinitionDifference));

	difference->line = *line;
	difference->line.value = value;
	difference->other_value = other_value;
	return lappend(differences, difference);
}

static bool
is_described_in_full(const NodeDefinitions *node, const DefinitionLine *line)
{
	return definitions_find(node->lines, line->object, DEFINITION_EXISTS) != NULL;
}

bool
definitions_have_details(const NodeDefinitions *node)
{
	return definitions_find(node->lines, DEFINITION_DETAILS, NULL) != NULL;
}

static bool
is_comparable(const DefinitionLine *line, const NodeDefinitions *one, const NodeDefinitions *other)
{
	if (definition_is_detail(line->kind) && !(definitions_have_details(one) && definitions_have_details(other)))
		return false;
	return one->major_version == other->major_version ||
		(line->kind != DEFINITION_QUERY && line->kind != DEFINITION_VERSION_DETAIL &&
		 line->kind != DEFINITION_EXPRESSION);
}

/* An exact text adds nothing if the plain one differs too. */
static bool
is_new_difference(const DefinitionLine *line, const NodeDefinitions *one, const NodeDefinitions *other)
{
	const char *plain = strchr(line->property, ' ');
	const DefinitionLine *left = plain != NULL ? definitions_find(one->lines, line->object, plain + 1) : NULL;
	const DefinitionLine *right = plain != NULL ? definitions_find(other->lines, line->object, plain + 1) : NULL;

	return left != NULL && right != NULL && strcmp(left->value, right->value) == 0;
}

List *
definitions_compare(const NodeDefinitions *one, const NodeDefinitions *other)
{
	List	   *differences = NIL;
	ListCell   *cell;

	foreach(cell, one->lines)
	{
		const DefinitionLine *line = lfirst(cell);
		const DefinitionLine *found = definitions_find(other->lines, line->object, line->property);
		char	   *other_value = found != NULL ? found->value : "";

		if (strcmp(line->value, other_value) == 0 || !is_comparable(line, one, other))
			continue;

		/* A node that has got the rows themselves needs no value to fill in. */
		if (line->kind == DEFINITION_FILL && (found == NULL || line->value[0] == '\0'))
			continue;

		if (line->kind == DEFINITION_EXPRESSION && (found == NULL || !is_new_difference(line, one, other)))
			continue;

		/* A missing object is one difference, not one for each of its properties. */
		if (!is_described_in_full(other, line) &&
			(line->is_optional ||
			 (is_described_in_full(one, line) && strcmp(line->property, DEFINITION_EXISTS) != 0)))
			continue;
		differences = add_difference(differences, line, line->value, other_value);
	}

	/* In a full description, the absence of a line says that the property is not set. */
	foreach(cell, other->lines)
	{
		const DefinitionLine *line = lfirst(cell);

		if (line->kind != DEFINITION_FILL && line->kind != DEFINITION_EXPRESSION &&
			is_comparable(line, one, other) && is_described_in_full(one, line) &&
			definitions_find(one->lines, line->object, line->property) == NULL)
			differences = add_difference(differences, line, "", line->value);
	}
	definitions_sort(differences);
	return differences;
}

List *
definitions_compare_both_ways(const NodeDefinitions *one, const NodeDefinitions *other)
{
	List	   *differences = definitions_compare(one, other);
	ListCell   *cell;

	foreach(cell, definitions_compare(other, one))
	{
		DefinitionDifference *difference = lfirst(cell);

		if (strcmp(difference->line.property, DEFINITION_EXISTS) != 0)
			continue;
		difference->other_value = difference->line.value;
		difference->line.value = "";
		differences = lappend(differences, difference);
	}
	definitions_sort(differences);
	return differences;
}

static const char *
shown(const char *value)
{
	return value[0] != '\0' ? psprintf("\"%s\"", value) : "not set";
}

char *
definition_difference_text(const DefinitionDifference *difference, const char *where,
						   const char *other_where)
{
	const DefinitionLine *line = &difference->line;
	bool		exists = line->value[0] != '\0';

	if (strcmp(line->property, DEFINITION_EXISTS) == 0)
		return psprintf("The %s exists %s, but not %s.", line->object,
						exists ? where : other_where, exists ? other_where : where);
	return psprintf("Property \"%s\" of %s is %s %s, and %s %s.", line->property, line->object,
					shown(line->value), where, shown(difference->other_value), other_where);
}

static const char lines_query[] = "SELECT object, property, value, kind, is_optional"
	" FROM quorum.definition_lines($1, $2, $3) AS line WHERE line IS NOT NULL";

void
definitions_ask_all_ahead(PeerConnection *peer)
{
	peer_send_ahead(peer, lines_query, 3, (const char *[]) {"", "", "0"});
}

NodeDefinitions *
definitions_ask(PeerConnection *peer, const char *schema_name, const char *relation_name,
				uint64 after_index)
{
	const char *parameters[3] = {schema_name, relation_name, psprintf(UINT64_FORMAT, after_index)};
	NodeDefinitions *node = palloc0(sizeof(NodeDefinitions));
	PeerResult *answer = peer_query(peer, lines_query, lengthof(parameters), parameters);

	node->major_version = peer_major_version(peer);
	for (int i = 0; i < answer->row_count; i++)
	{
		char	  **row = answer->rows[i];
		DefinitionLine *line = palloc(sizeof(DefinitionLine));

		*line = (DefinitionLine) {row[0], row[1], row[2], (DefinitionKind) row[3][0], row[4][0] == 't'};
		node->lines = lappend(node->lines, line);
	}
	definitions_sort(node->lines);
	return node;
}
