/*
 * not_null_names.c
 *	  Gives NOT NULL constraints the names that they have on another node; see the header.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_constraint.h"
#include "utils/array.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "base/util/catalog_scan.h"
#include "log/entries/writeset.h"
#include "tables/definitions/not_null_names.h"

#define INTERIM_NAME "quorum_renamed_%u"	/* with the OID of the constraint */

List *
not_null_names_of(Oid relid)
{
	List	   *names = NIL;
	ListCell   *cell;

	foreach(cell, catalog_scan_by_oid(ConstraintRelationId, ConstraintRelidTypidNameIndexId, NULL,
									  Anum_pg_constraint_conrelid, relid))
	{
		Form_pg_constraint constraint = (Form_pg_constraint) GETSTRUCT((HeapTuple) lfirst(cell));
		bool		is_null;
		Datum		key = SysCacheGetAttr(CONSTROID, lfirst(cell), Anum_pg_constraint_conkey, &is_null);

		/* 'n' is CONSTRAINT_NOTNULL, which older servers do not define. */
		if (constraint->contype != 'n' || is_null)
			continue;
		names = lappend(names, get_attname(relid, *(AttrNumber *) ARR_DATA_PTR(DatumGetArrayTypeP(key)), false));
		names = lappend(names, NameStr(constraint->conname));
	}
	return names;
}

/* NULL if the list does not have the column. */
static const char *
name_for(const List *names, const char *column)
{
	for (int i = 0; i + 1 < list_length(names); i += 2)
		if (strcmp(list_nth(names, i), column) == 0)
			return list_nth(names, i + 1);
	return NULL;
}

void
not_null_names_take(Oid relid, const List *names)
{
	List	   *own_names = names != NIL ? not_null_names_of(relid) : NIL;
	List	   *constraints = NIL;
	List	   *columns = NIL;
	ListCell   *constraint;
	ListCell   *column;

	/* One constraint may have the name that another is to get, so all take an interim name first. */
	for (int i = 0; i < list_length(own_names); i += 2)
	{
		const char *own_name = list_nth(own_names, i + 1);
		const char *name = name_for(names, list_nth(own_names, i));

		if (name == NULL || strcmp(name, own_name) == 0)
			continue;
		if (name[0] == '\0' || strlen(name) >= NAMEDATALEN)
			writeset_malformed("invalid name of a constraint");
		constraints = lappend_oid(constraints, get_relation_constraint_oid(relid, own_name, false));
		columns = lappend(columns, list_nth(own_names, i));
		RenameConstraintById(llast_oid(constraints), psprintf(INTERIM_NAME, llast_oid(constraints)));
		CommandCounterIncrement();
	}
	forboth(constraint, constraints, column, columns)
	{
		const char *name = name_for(names, lfirst(column));

		/* A name that another kind of constraint has here is no reason to stop applying the log. */
		if (ConstraintNameIsUsed(CONSTRAINT_RELATION, relid, name))
			name = name_for(own_names, lfirst(column));
		if (!ConstraintNameIsUsed(CONSTRAINT_RELATION, relid, name))
			RenameConstraintById(lfirst_oid(constraint), name);
		CommandCounterIncrement();
	}
}
