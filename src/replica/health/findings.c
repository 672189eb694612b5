/*
 * findings.c
 *	  See findings.h.
 *
 * A node has one detail for each kind of problem.  In a replicated instance it begins with the name
 * of the first database concerned, in a form that monitoring/queries.yaml relies on.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "base/catalog/instance.h"
#include "base/catalog/own_database.h"
#include "base/catalog/state_damage.h"
#include "base/node/config.h"
#include "ipc/status/node_problems.h"
#include "replica/health/findings.h"

typedef struct Elsewhere
{
	int			count;
	NameData	name;
	char		detail[FINDING_BYTES];
} Elsewhere;

static const ProblemKind kinds[] = {
	[FINDING_INDEX_MISSING] = PROBLEM_INDEX_MISSING,
	[FINDING_INDEX_INVALID] = PROBLEM_INDEX_INVALID,
	[FINDING_INDEX_UNCHECKED] = PROBLEM_INDEX_UNCHECKED,
	[FINDING_PACKAGE_MISSING] = PROBLEM_PACKAGE_MISSING,
	[FINDING_STRAY_PRIVILEGES] = PROBLEM_STRAY_PRIVILEGES
};

static char here[FINDING_COUNT][FINDING_BYTES];
static Elsewhere elsewhere[FINDING_COUNT];

const char *
finding_describe(const char *name, const char *detail, int others)
{
	return psprintf("database \"%s\": %s%s", name, detail,
					others > 0 ? psprintf("; other databases: %d", others) : "");
}

static void
publish(Finding finding)
{
	const Elsewhere *other = &elsewhere[finding];
	const char *text = NULL;

	if (here[finding][0] != '\0')
		text = instance_is_replicated() ?
			finding_describe(quorum_database, here[finding], other->count) : here[finding];
	else if (other->count > 0)
		text = finding_describe(NameStr(other->name), other->detail, other->count - 1);
	if (finding == FINDING_STATE_DAMAGE)
		state_damage_set_elsewhere(text);
	else
		node_problem_set_or_clear(kinds[finding], text);
}

void
finding_set(Finding finding, const char *detail)
{
	strlcpy(here[finding], detail != NULL ? detail : "", FINDING_BYTES);
	if (!OidIsValid(own_tagged_database()))
		publish(finding);
}

const char *
finding_get(Finding finding)
{
	return here[finding];
}

void
finding_set_elsewhere(Finding finding, int count, const char *name, const char *detail)
{
	Elsewhere  *other = &elsewhere[finding];

	other->count = count;
	if (count > 0)
	{
		strlcpy(NameStr(other->name), name, NAMEDATALEN);
		strlcpy(other->detail, detail, FINDING_BYTES);
	}
	publish(finding);
}
