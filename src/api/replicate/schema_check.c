/*
 * schema_check.c
 *	  Checks before a schema or the database is replicated; see the header.
 *
 * Locks: ACCESS SHARE on partitioned tables.
 */
#include "postgres.h"

#include "catalog/objectaddress.h"
#include "catalog/pg_type.h"
#include "utils/builtins.h"

#include "api/replicate/schema_check.h"
#include "base/node/shmem.h"
#include "base/util/run_sql.h"
#include "schema/common/ddl_targets.h"
#include "schema/locks/cluster_locks.h"
#include "schema/relations/partition_keys.h"
#include "transaction/commit/ddl_commit_locks.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

List *
schema_query_texts(const char *sql, Oid schema)
{
	Oid			type = OIDOID;
	Datum		value = ObjectIdGetDatum(schema);
	SqlOptions	options = {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT, .parameters = {1, &type, &value}};
	SqlResult	result = sql_execute(sql, options);
	List	   *texts = NIL;

	for (uint64 i = 0; i < result.row_count * result.column_count; i++)
		texts = lappend(texts, result.cells[i]);
	return texts;
}

void
schema_check_writer(void)
{
	NodeIdentity identity;

	require_membership(&identity);
	gate_check_may_write();
	writer_check();
	cluster_locks_take(NIL);
	ddl_commit_changes_anything();	/* a script may create and change roles */
}

List *
schema_marked_tables(Oid schema)
{
	return schema_query_texts("SELECT c.oid::regclass FROM quorum.replicated_table AS r"
							  " JOIN pg_class AS c ON c.oid = r.relation WHERE " IS_WANTED("c.relnamespace"), schema);
}

void
schema_refuse_marked_tables(const List *names)
{
	if (names != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table %s is already replicated individually", (char *) linitial(names)),
				 errhint("Call quorum.unreplicate() for it on this node, drop its copies on the other nodes, "
						 "and call this function again.")));
}

/* They would run on the other nodes, too, where what they do has come by the log. */
List *
schema_replica_event_triggers(void)
{
	return schema_query_texts("SELECT evtname FROM pg_event_trigger WHERE evtenabled IN ('A', 'R')", InvalidOid);
}

void
schema_refuse_event_triggers(const List *names)
{
	if (names != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("event trigger \"%s\" would fire on all nodes", (char *) linitial(names)),
				 errhint("Run ALTER EVENT TRIGGER %s ENABLE, and call this function again.", quote_identifier(linitial(names)))));
}

/* Everything in the schema, and what belongs to that: constraints, defaults, rules, triggers. */
static const char objects_query[] =
	"WITH RECURSIVE object(classid, objid) AS (SELECT classid, objid FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass AND " IS_WANTED("refobjid")
	" UNION SELECT d.classid, d.objid FROM object AS o JOIN pg_depend AS d ON d.refclassid = o.classid AND d.refobjid = o.objid AND d.deptype IN ('a', 'i'))"
	" SELECT classid::oid, objid FROM object AS o WHERE NOT EXISTS (SELECT FROM pg_depend AS e WHERE e.classid = o.classid AND e.objid = o.objid AND e.deptype = 'e')";

List *
schema_objects(Oid schema)
{
	List	   *numbers = schema_query_texts(objects_query, schema);
	List	   *objects = NIL;

	for (int i = 0; i < list_length(numbers); i += 2)
	{
		ObjectAddress *object = palloc(sizeof(ObjectAddress));

		ObjectAddressSet(*object, atooid(list_nth(numbers, i)), atooid(list_nth(numbers, i + 1)));
		objects = lappend(objects, object);
	}
	return objects;
}

void
schema_check_objects(const List *objects)
{
	(void) ddl_check_dependencies(objects);
	partition_keys_check(objects);
}
