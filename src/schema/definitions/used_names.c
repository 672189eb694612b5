/*
 * used_names.c
 *	  The names that a transaction's DDL has used; see the header.
 *
 * PostgreSQL has no hook for looking up a name, and no walker for utility statements.  So one rule
 * serves all kinds of statements and objects:
 *
 *	1. Before the statement, each of its words is looked up in all catalogs.
 *	2. Afterwards, an object that was found counts if the statement has changed it, locked it, or
 *	   changed something that depends on it.  A column that is named like a table does not.
 *	3. At COMMIT each such object must still have its name, and no new object may hide it.
 *
 * Step 3 compares committed states only, so the transaction's own renames and drops neither count
 * nor conceal those of others.
 *
 * Locks: ACCESS SHARE on the catalogs, during each scan.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "parser/scanner.h"
#include "storage/proc.h"
#include "storage/sinval.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/compat_query.h"
#include "schema/common/ddl_session.h"
#include "schema/common/ddl_targets.h"
#include "schema/definitions/named_objects.h"
#include "schema/definitions/used_names.h"
#include "transaction/commit/ddl_commit_locks.h"

#define OPERATOR_CHARACTERS "+-*/<>=~!@#%^&|`?"

/* An identifier, keyword or operator, with all its occurrences in the statement. */
typedef struct Word
{
	char		name[NAMEDATALEN];	/* the key */
	bool		is_unqualified;
	bool		is_called;		/* a parenthesis follows it, or it is an operator */
	List	   *qualifiers;		/* OIDs of schemas */
	List	   *committed;		/* NamedObject *: what had this name before the statement */
	bool		has_builtin_call;	/* one of its built-in overloads is noted, and stands for all */
} Word;

struct StatementNames
{
	MemoryContext context;
	const Node *node;
	HTAB	   *words;
	List	   *names;			/* char *: the keys of that table */
	Oid			role;
	List	   *path;			/* OIDs of the effective search path */
	List	   *found;			/* NamedObject *: what the statement could see when it began */
	List	   *granted;		/* ObjectAddress *: GRANT neither locks nor reports its targets */
	uint64		invalidations;	/* SharedInvalidMessageCounter at that time */
};

/* Of the objects that a statement has to do with, by ObjectAddress. */
typedef struct Involved
{
	ObjectAddress address;
	bool		is_target;
	bool		is_needed;		/* a target depends on it */
} Involved;

/* A name that COMMIT must look up again. */
typedef struct UsedName
{
	TransactionId xid;			/* of the statement's subtransaction */
	NamedObject object;			/* its objectId is InvalidOid if the name meant nothing */
	bool		is_own;			/* this transaction wrote its row, so no other can rename it */
	List	   *rival_schemas;	/* where a new object of this name would take its place */
	List	   *known;			/* OIDs of the objects of this name that are not new */
	bool		may_fill_rows;	/* it is a domain in ALTER TABLE, whose default fills a new column */
	Oid			searched_by;	/* for a schema of the search path: the statement's role */
} UsedName;

/* UsedName *, in TopTransactionContext of that transaction. */
static List *used = NIL;
static LocalTransactionId used_by = InvalidLocalTransactionId;

/* ---- before the statement ---- */

/* Returns NULL for what cannot be a name. */
static Word *
add_word(StatementNames *names, const char *name)
{
	Word	   *word;
	bool		is_known;

	if (name == NULL || strlen(name) >= NAMEDATALEN)
		return NULL;
	word = hash_search(names->words, name, HASH_ENTER, &is_known);
	if (!is_known)
	{
		*word = (Word) {0};
		strlcpy(word->name, name, sizeof(word->name));
		names->names = lappend(names->names, word->name);
	}
	return word;
}

/* The scanner ends the current token with a zero byte in its buffer. */
static Word *
add_token(StatementNames *names, const char *token, const core_YYSTYPE *value)
{
	unsigned char first = (unsigned char) token[0];
	Word	   *word;

	/* The value of an identifier, a keyword or a constant such as E'...' is a string. */
	if (isalpha(first) || IS_HIGHBIT_SET(first) || first == '_' || first == '"')
		return add_word(names, value->str);
	if (strchr(OPERATOR_CHARACTERS, first) == NULL)
		return NULL;
	word = add_word(names, strcmp(token, "!=") == 0 ? "<>" : token);
	if (word != NULL)
		word->is_called = true;
	return word;
}

static void
add_words_of_text(StatementNames *names, const char *text)
{
	int			level = NewGUCNestLevel();
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(text, &extra, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE		start;
	int			token;
	Word	   *previous = NULL;
	Word	   *qualifier = NULL;

	/* The user has seen the scanner's messages already. */
	(void) set_config_option("client_min_messages", "error", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	SILENCE_ESCAPE_WARNINGS(&extra);
	while ((token = core_yylex(&value, &start, scanner)) != 0)
	{
		Word	   *word = add_token(names, extra.scanbuf + start, &value);
		Oid			schema = word != NULL && qualifier != NULL ? get_namespace_oid(qualifier->name, true) : InvalidOid;

		if (OidIsValid(schema))
			word->qualifiers = list_append_unique_oid(word->qualifiers, schema);
		if (word != NULL && qualifier == NULL)
			word->is_unqualified = true;
		if (token == '(' && previous != NULL)
			previous->is_called = true;
		qualifier = token == '.' ? previous : NULL;
		previous = word;
	}
	scanner_finish(scanner);
	AtEOXact_GUC(true, level);
}

/* The record has the role and the search path by name too. */
static void
add_words_of_session(StatementNames *names, const DdlRecord *record)
{
	ListCell   *cell;

	foreach(cell, names->path)
		(void) add_word(names, get_namespace_name(lfirst_oid(cell)));
	(void) add_word(names, record->role);
	if (hash_search(names->words, "session_user", HASH_FIND, NULL) != NULL)
		(void) add_word(names, record->session_role);
}

static Word *
word_of(const StatementNames *names, const NamedObject *object)
{
	return hash_search(names->words, object->name, HASH_FIND, NULL);
}

/* All schemas in which the word is looked up. */
static List *
reach_of(const StatementNames *names, const Word *word)
{
	return list_concat_copy(word->qualifiers, word->is_unqualified ? names->path : NIL);
}

/*
 * A scan tries each name in each schema.  So a qualified word gets a scan of its own: a statement can
 * name the tables of thousands of schemas.
 */
static List *
find_words(const StatementNames *names, Snapshot snapshot)
{
	List	   *on_path = NIL;
	List	   *objects = NIL;
	ListCell   *cell;

	foreach(cell, names->names)
	{
		Word	   *word = hash_search(names->words, lfirst(cell), HASH_FIND, NULL);

		if (word->qualifiers == NIL)
			on_path = lappend(on_path, word->name);
		else
			objects = list_concat(objects, named_objects_find(InvalidOid, list_make1(word->name),
															  reach_of(names, word), snapshot));
	}
	return list_concat(objects, named_objects_find(InvalidOid, on_path, names->path, snapshot));
}

static List *
find_committed(const StatementNames *names)
{
	Snapshot	snapshot = snapshot_without_own_changes();
	List	   *objects = find_words(names, snapshot);

	UnregisterSnapshot(snapshot);
	return objects;
}

StatementNames *
used_names_look_up(const DdlStatement *statement)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum words", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	StatementNames *names = palloc0(sizeof(StatementNames));
	HASHCTL		options = {.keysize = NAMEDATALEN, .entrysize = sizeof(Word), .hcxt = context};
	List	   *committed;
	ListCell   *cell;

	names->context = context;
	names->node = statement->node;
	names->words = hash_create("quorum words", 64, &options, HASH_ELEM | HASH_STRINGS | HASH_CONTEXT);
	names->role = GetUserId();
	names->path = ddl_session_search_path();
	add_words_of_text(names, statement->record.statement);
	add_words_of_session(names, &statement->record);

	names->invalidations = SharedInvalidMessageCounter;
	committed = find_committed(names);
	foreach(cell, committed)
	{
		Word	   *word = word_of(names, lfirst(cell));

		word->committed = lappend(word->committed, lfirst(cell));
	}

	/* A transaction without an ID has changed nothing yet. */
	names->found = !TransactionIdIsValid(GetTopTransactionIdIfAny()) ? committed : find_words(names, NULL);

	/* The statement must not find older meanings in the caches. */
	AcceptInvalidationMessages();
	if (IsA(statement->node, GrantStmt))
		names->granted = ddl_granted_objects((GrantStmt *) statement->node);
	MemoryContextSwitchTo(old_context);
	return names;
}

/* ---- after the statement ---- */

static Involved *
involve(HTAB *involved, Oid catalog, Oid object_id)
{
	ObjectAddress address = {catalog, object_id, 0};
	bool		is_known;
	Involved   *entry = hash_search(involved, &address, HASH_ENTER, &is_known);

	if (!is_known)
		entry->is_target = entry->is_needed = false;
	return entry;
}

static void
involve_targets(HTAB *involved, const List *targets, Snapshot snapshot)
{
	ListCell   *cell;
	ListCell   *row;

	foreach(cell, targets)
	{
		const ObjectAddress *target = lfirst(cell);

		involve(involved, target->classId, target->objectId)->is_target = true;
		foreach(row, ddl_dependencies_of(target, snapshot))
		{
			Form_pg_depend edge = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(row));

			involve(involved, edge->refclassid, edge->refobjid)->is_needed = true;

			/* An array type is written with the name of its element. */
			if (edge->refclassid == TypeRelationId)
				involve(involved, TypeRelationId, get_element_type(edge->refobjid))->is_needed = true;
		}
	}
}

static HTAB *
find_involved(const StatementNames *names, const DdlEffects *effects)
{
	HASHCTL		options = {.keysize = sizeof(ObjectAddress), .entrysize = sizeof(Involved), .hcxt = names->context};
	HTAB	   *involved = hash_create("quorum involved objects", 64, &options, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	Snapshot	before_drops = snapshot_without_own_changes();

	involve_targets(involved, names->granted, NULL);
	involve_targets(involved, effects->touched, NULL);
	involve_targets(involved, effects->touched_in_database, NULL);
	involve_targets(involved, effects->dropped_objects, before_drops);
	UnregisterSnapshot(before_drops);
	return involved;
}

static bool
is_locked(const ObjectAddress *object)
{
	LOCKTAG		tag;

	if (object->classId == RelationRelationId)
		SET_LOCKTAG_RELATION(tag, MyDatabaseId, object->objectId);
	else
		SET_LOCKTAG_OBJECT(tag, MyDatabaseId, object->classId, object->objectId, 0);
	for (LOCKMODE mode = AccessShareLock; mode <= AccessExclusiveLock; mode++)
		if (lock_is_held(&tag, mode))
			return true;
	return false;
}

static bool
is_role_or_schema(const NamedObject *object)
{
	return object->address.classId == AuthIdRelationId || object->address.classId == NamespaceRelationId;
}

/* The schemas that are searched for the word before this one. */
static List *
schemas_before(const StatementNames *names, const Word *word, Oid schema)
{
	ListCell   *cell;

	foreach(cell, word->is_unqualified ? names->path : NIL)
		if (lfirst_oid(cell) == schema)
			return list_truncate(list_copy(names->path), foreach_current_index(cell));
	return NIL;
}

static void
keep_name(const StatementNames *names, const NamedObject *object, const List *rival_schemas)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);
	UsedName   *name = palloc0(sizeof(UsedName));
	ListCell   *cell;

	name->xid = GetCurrentTransactionId();
	name->object = *object;
	name->object.name = pstrdup(object->name);
	name->is_own = TransactionIdIsCurrentTransactionId(object->version);
	name->rival_schemas = list_copy(rival_schemas);
	foreach(cell, word_of(names, object)->committed)
	{
		const NamedObject *other = lfirst(cell);

		if (other->address.classId == object->address.classId && list_member_oid(rival_schemas, other->schema))
			name->known = lappend_oid(name->known, other->address.objectId);
	}
	name->may_fill_rows = IsA(names->node, AlterTableStmt) && object->address.classId == TypeRelationId &&
		get_typtype(object->address.objectId) == TYPTYPE_DOMAIN;
	if (object->address.classId == NamespaceRelationId && list_member_oid(names->path, object->address.objectId))
		name->searched_by = names->role;
	if (object->address.classId == AuthIdRelationId)
		ddl_commit_uses_role(object->address.objectId);
	used = lappend(used, name);
	MemoryContextSwitchTo(old_context);
}

static void
keep_if_used(const StatementNames *names, const NamedObject *object, const Involved *involved)
{
	Word	   *word = word_of(names, object);
	bool		is_builtin = object->address.objectId < FirstNormalObjectId;
	bool		has_overloads = object->address.classId == ProcedureRelationId ||
		object->address.classId == OperatorRelationId;
	List	   *earlier = schemas_before(names, word, object->schema);

	/* PostgreSQL records no dependencies on built-in objects.  They keep their names, but can be hidden. */
	bool		is_hidable_builtin = is_builtin && !has_overloads && earlier != NIL;

	/* Memberships, settings and qualifiers leave no trace in pg_depend, so any such word counts. */
	if (is_role_or_schema(object))
		keep_name(names, object, NIL);

	/* A call chooses the best overload in any schema, whereas a target is named by its signature. */
	else if (has_overloads && involved->is_needed)
		keep_name(names, object, reach_of(names, word));
	else if (involved->is_target || involved->is_needed || is_locked(&object->address) ||
			 TransactionIdIsCurrentTransactionId(object->version) || is_hidable_builtin)
		keep_name(names, object, earlier);
	else if (is_builtin && has_overloads && word->is_called && !word->has_builtin_call)
	{
		word->has_builtin_call = true;
		keep_name(names, object, reach_of(names, word));
	}
}

/* A statement that finds nothing to do is not replicated, but one that skips some of its names is. */
static bool
may_skip_names(const Node *node)
{
	if (IsA(node, DropRoleStmt))
		return list_length(((const DropRoleStmt *) node)->roles) > 1;
	return IsA(node, DropStmt) && ((const DropStmt *) node)->missing_ok &&
		list_length(((const DropStmt *) node)->objects) > 1;
}

/* No word may gain a meaning of the same kind as the targets, or become the name of a schema. */
static void
keep_skipped_names(const StatementNames *names, const List *targets)
{
	List	   *catalogs = list_make1_oid(NamespaceRelationId);
	ListCell   *cell;
	ListCell   *catalog;

	foreach(cell, targets)
	{
		NamedObject *target = lfirst(cell);
		Word	   *word = word_of(names, target);

		catalogs = list_append_unique_oid(catalogs, target->address.classId);
		word->committed = lappend(word->committed, target); /* it may have come during a lock wait */
	}
	foreach(cell, names->names)
		foreach(catalog, catalogs)
		{
			NamedObject nothing = {.address.classId = lfirst_oid(catalog), .name = lfirst(cell)};

			keep_name(names, &nothing, lappend_oid(reach_of(names, word_of(names, &nothing)), InvalidOid));
		}
}

static bool
is_among(const List *objects, const NamedObject *object)
{
	ListCell   *cell;

	foreach(cell, objects)
	{
		const NamedObject *other = lfirst(cell);

		if (other->address.classId == object->address.classId &&
			other->address.objectId == object->address.objectId && other->schema == object->schema)
			return true;
	}
	return false;
}

void
used_names_note(StatementNames *names, const DdlStatement *statement)
{
	MemoryContext old_context = MemoryContextSwitchTo(names->context);
	HTAB	   *involved = find_involved(names, &statement->effects);
	List	   *targets = NIL;
	ListCell   *cell;

	if (used_by != LOCAL_XID(MyProc))
		used = NIL;
	used_by = LOCAL_XID(MyProc);

	/*
	 * After waiting for a lock, the statement has looked the name up again.  If the lock's holder has
	 * replaced the object, the new one is involved and the old one is not, so the statement may commit.
	 */
	if (names->invalidations != SharedInvalidMessageCounter)
		foreach(cell, find_committed(names))
			if (!is_among(word_of(names, lfirst(cell))->committed, lfirst(cell)))
				names->found = lappend(names->found, lfirst(cell));

	foreach(cell, names->found)
	{
		const NamedObject *object = lfirst(cell);
		const Involved *entry = involve(involved, object->address.classId, object->address.objectId);

		keep_if_used(names, object, entry);
		if (entry->is_target)
			targets = lappend(targets, lfirst(cell));
	}
	if (may_skip_names(statement->node))
		keep_skipped_names(names, targets);
	MemoryContextSwitchTo(old_context);
	MemoryContextDelete(names->context);
}

/* ---- at COMMIT ---- */

/* `detail` has a place for the kind of object, and one for its name. */
#define refuse(name, detail) \
	ereport(ERROR, \
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), \
			 errmsg("could not serialize access due to concurrent DDL"), \
			 errdetail(detail, get_object_class_descr((name)->object.address.classId), (name)->object.name), \
			 errhint("Retry the transaction.")))

static bool
is_rival(const UsedName *name, const NamedObject *other)
{
	Oid			object_id = name->object.address.objectId;

	if (!list_member_oid(name->rival_schemas, other->schema) || list_member_oid(name->known, other->address.objectId))
		return false;

	/*
	 * Many extensions overload = or max() for their types, which must not abort all other DDL.  If
	 * such an overload does fit, replicas refuse a stored expression that differs, and do not compute
	 * rows with it (relations/ddl_rows.c).
	 */
	return !(OidIsValid(object_id) && object_id < FirstNormalObjectId && other->takes_user_type);
}

/* The object has kept its name, but another transaction has changed its catalog row. */
static void
check_changed_object(const UsedName *name)
{
	const ObjectAddress *object = &name->object.address;

	if (name->may_fill_rows)
		refuse(name, "Another transaction changed %s \"%s\" after this one had used it.");

	/* The search path skips a schema that the role may not use.  This transaction may have dropped it. */
	if (OidIsValid(name->searched_by) && get_namespace_name(object->objectId) != NULL &&
		!DatumGetBool(DirectFunctionCall3(has_schema_privilege_id_id, ObjectIdGetDatum(name->searched_by),
										  ObjectIdGetDatum(object->objectId), CStringGetTextDatum("USAGE"))))
		refuse(name, "Another transaction revoked USAGE on %s \"%s\", which is in the search path.");
}

static void
check_name(const UsedName *name, Snapshot snapshot)
{
	const NamedObject *object = &name->object;
	List	   *schemas = lappend_oid(list_copy(name->rival_schemas), object->schema);
	List	   *others = named_objects_find(object->address.classId, list_make1(object->name), schemas, snapshot);
	ListCell   *cell;

	foreach(cell, others)
	{
		const NamedObject *other = lfirst(cell);

		if (other->address.objectId != object->address.objectId)
		{
			if (is_rival(name, other))
				refuse(name, "Another transaction added a new %s \"%s\" after this one had used that name.");
		}
		else if (!name->is_own && other->version != object->version)
			check_changed_object(name);
	}
	if (name->is_own || !OidIsValid(object->address.objectId) || is_among(others, object))
		return;

	/* The word may be no name at all.  If something needs a dropped schema, dangling.c has said so. */
	if (is_role_or_schema(object) && others == NIL &&
		catalog_scan_object(object->address.classId, object->address.objectId, snapshot) == NULL)
		return;
	refuse(name, "Another transaction renamed, moved or dropped %s \"%s\" after this one had used its name.");
}

void
used_names_check(void)
{
	MemoryContext context;
	MemoryContext old_context;
	Snapshot	snapshot;
	ListCell   *cell;

	if (used_by != LOCAL_XID(MyProc))
		return;
	snapshot = snapshot_without_own_changes();
	context = AllocSetContextCreate(CurrentMemoryContext, "quorum used names", ALLOCSET_DEFAULT_SIZES);
	old_context = MemoryContextSwitchTo(context);
	foreach(cell, used)
	{
		const UsedName *name = lfirst(cell);

		/* A subtransaction that was rolled back is no longer current. */
		CHECK_FOR_INTERRUPTS();
		if (TransactionIdIsCurrentTransactionId(name->xid))
			check_name(name, snapshot);
		MemoryContextReset(context);
	}
	MemoryContextSwitchTo(old_context);
	MemoryContextDelete(context);
	UnregisterSnapshot(snapshot);
}
