/*
 * name_rules.c
 *	  Access rules for the names of the coordination services; see name_rules.h.
 *
 * Locks: ACCESS SHARE on the table of rules.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/name_rules.h"
#include "base/catalog/service_tables.h"
#include "base/util/compat.h"

typedef struct NameRule
{
	char	   *prefix;
	char	   *role;
} NameRule;

static NameRule *
rule_of_row(TupleTableSlot *row)
{
	NameRule   *rule = palloc(sizeof(NameRule));
	bool		is_null;

	rule->prefix = TextDatumGetCString(slot_getattr(row, RULE_PREFIX, &is_null));
	rule->role = pstrdup(NameStr(*DatumGetName(slot_getattr(row, RULE_ROLE, &is_null))));
	return rule;
}

List *
name_rules_read(void)
{
	Oid			relid = service_table_relid(SERVICE_RULE);
	Relation	relation = OidIsValid(relid) ? table_open(relid, AccessShareLock) : NULL;
	Snapshot	snapshot;
	TableScanDesc scan;
	TupleTableSlot *row;
	List	   *rules = NIL;

	if (relation == NULL)
		return NIL;
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	scan = begin_table_scan(relation, snapshot);
	row = table_slot_create(relation, NULL);
	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
		rules = lappend(rules, rule_of_row(row));
	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(relation, AccessShareLock);
	return rules;
}

/* Returns the length of the longest prefix that matches the name, or -1 if none does. */
static int
length_of_longest(List *rules, const char *name)
{
	int			longest = -1;
	ListCell   *cell;

	foreach(cell, rules)
	{
		const NameRule *rule = lfirst(cell);
		int			length = (int) strlen(rule->prefix);

		if (length > longest && strncmp(name, rule->prefix, length) == 0)
			longest = length;
	}
	return longest;
}

bool
name_is_reserved(List *rules, const char *name)
{
	return length_of_longest(rules, name) >= 0;
}

bool
name_may_be_used(List *rules, const char *name, Oid role)
{
	int			longest = length_of_longest(rules, name);
	ListCell   *cell;

	if (longest < 0)
		return true;
	foreach(cell, rules)
	{
		const NameRule *rule = lfirst(cell);
		Oid			allowed = get_role_oid(rule->role, true);

		if ((int) strlen(rule->prefix) == longest && strncmp(name, rule->prefix, longest) == 0 &&
			OidIsValid(allowed) && has_privs_of_role(role, allowed))
			return true;
	}
	return superuser_arg(role);
}
