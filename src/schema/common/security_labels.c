/*
 * security_labels.c
 *	  Names the provider of a replicated SECURITY LABEL; see the header.
 *
 * Locks: the statement's lock on its object, a little earlier.
 */
#include "postgres.h"

#include "catalog/objectaddress.h"
#include "commands/seclabel.h"
#include "utils/memutils.h"

#include "base/catalog/local_objects.h"
#include "base/util/internal_query.h"
#include "schema/common/ddl_targets.h"
#include "schema/common/security_labels.h"

#define PROVIDER_CONSTANT "provider"	/* empty if no label has changed */

static bool
needs_provider(const DdlStatement *statement)
{
	return castNode(SecLabelStmt, statement->node)->provider == NULL;
}

/* The providers and labels of the statement's object, in turn. */
static List *
labels_of(const SecLabelStmt *statement)
{
	ObjectAddress object = ddl_find_object(statement->objtype, statement->object, ShareUpdateExclusiveLock);

	return internal_query_texts(psprintf("SELECT provider, label FROM ("
										 "SELECT classoid, objoid, objsubid, provider, label FROM pg_seclabel"
										 " UNION ALL SELECT classoid, objoid, 0, provider, label FROM pg_shseclabel"
										 ") AS l WHERE (classoid, objoid, objsubid) = ('%u', '%u', %d)",
										 object.classId, object.objectId, object.objectSubId), 0, NULL, NULL);
}

/* A provider whose label is in the first list only, or NULL. */
static char *
provider_only_in(const List *labels, const List *others)
{
	for (int i = 0; i < list_length(labels); i += 2)
	{
		bool		is_found = false;

		for (int j = 0; j < list_length(others); j += 2)
			is_found |= strcmp(list_nth(labels, i), list_nth(others, j)) == 0 &&
				strcmp(list_nth(labels, i + 1), list_nth(others, j + 1)) == 0;
		if (!is_found)
			return list_nth(labels, i);
	}
	return NULL;
}

void
security_labels_before(DdlStatement *statement)
{
	statement->labels = needs_provider(statement) ? labels_of((SecLabelStmt *) statement->node) : NIL;
}

/* The server does not export its list of providers, so the label that has changed tells the name. */
void
security_labels_note(DdlStatement *statement)
{
	List	   *after;
	char	   *provider;

	if (!needs_provider(statement))
		return;
	after = labels_of((SecLabelStmt *) statement->node);
	provider = provider_only_in(after, statement->labels);
	if (provider == NULL)
		provider = provider_only_in(statement->labels, after);
	ddl_record_add_constant(&statement->record, CONSTANTS_PROVIDER, PROVIDER_CONSTANT,
							provider != NULL ? provider : "");
}

static void
accept_label(const ObjectAddress *object, const char *label)
{
}

/* The server uses the first provider of a name, so one that is loaded still checks the label. */
void
security_labels_allow(const SecLabelStmt *statement)
{
	static List *registered = NIL;
	char	   *provider = statement->provider;
	MemoryContext old_context;

	if (security_label_is_ours((const Node *) statement) || list_member(registered, makeString(provider)))
		return;
	register_label_provider(provider, accept_label);
	old_context = MemoryContextSwitchTo(TopMemoryContext);
	registered = lappend(registered, makeString(pstrdup(provider)));
	MemoryContextSwitchTo(old_context);
}

void
security_labels_adapt(DdlStatement *statement)
{
	SecLabelStmt *label = castNode(SecLabelStmt, statement->node);

	if (label->provider == NULL)
		label->provider = ddl_record_constant(&statement->record, CONSTANTS_PROVIDER, PROVIDER_CONSTANT);
	if (label->provider == NULL)
		return;					/* the entry is of an earlier log format */
	statement->stop = label->provider[0] == '\0';
	if (!statement->stop)
		security_labels_allow(label);
}

bool
security_label_is_ours(const Node *statement)
{
	const char *provider = IsA(statement, SecLabelStmt) ? ((const SecLabelStmt *) statement)->provider : NULL;

	return provider != NULL &&
		(strcmp(provider, LOCAL_OBJECT_PROVIDER) == 0 || strcmp(provider, CLUSTER_LABEL_PROVIDER) == 0);
}
