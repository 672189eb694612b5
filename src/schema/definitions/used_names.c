/*
 * used_names.c
 *	  The roles and schemas that a transaction's DDL names; see the header.
 *
 * Every word of a statement counts, so that no kind of statement needs a case of its own.  If a word
 * only happens to be the name of a renamed object, the transaction is retried for nothing.
 *
 * Locks: ACCESS SHARE on the catalogs, during each scan.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_namespace.h"
#include "miscadmin.h"
#include "parser/scanner.h"
#include "storage/proc.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "schema/definitions/used_names.h"

typedef struct UsedName
{
	ObjectAddress object;		/* the key */
	NameData	name;			/* at its first use */
} UsedName;

/* In TopTransactionContext of that transaction. */
static HTAB *used = NULL;
static LocalTransactionId used_by = InvalidLocalTransactionId;

/* A dropped object is left to dangling.c, and the transaction's own rename is replayed in its place. */
static void
check_name(const UsedName *entry)
{
	bool		is_role = entry->object.classId == AuthIdRelationId;
	HeapTuple	row = catalog_scan_object(entry->object.classId, entry->object.objectId, NULL);
	const NameData *name;

	if (row == NULL || TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row->t_data)))
		return;
	name = is_role ? &((Form_pg_authid) GETSTRUCT(row))->rolname : &((Form_pg_namespace) GETSTRUCT(row))->nspname;
	if (strcmp(NameStr(*name), NameStr(entry->name)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to concurrent DDL"),
				 errdetail("%s \"%s\" was renamed to \"%s\" after this transaction had used its name.",
						   is_role ? "Role" : "Schema", NameStr(entry->name), NameStr(*name)),
				 errhint("Retry the transaction.")));
}

static void
note_object(Oid catalog, Oid object_id, const char *name)
{
	ObjectAddress object = {catalog, object_id, 0};
	UsedName   *entry;
	bool		is_known;

	if (!OidIsValid(object_id) || name == NULL)
		return;
	entry = hash_search(used, &object, HASH_ENTER, &is_known);
	if (!is_known)
		namestrcpy(&entry->name, name);
	else if (strcmp(NameStr(entry->name), name) != 0)
		check_name(entry);		/* before this statement makes the row its own */
}

static void
note_words(const char *statement)
{
	int			level = NewGUCNestLevel();
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(statement, &extra, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE		start;

	/* The user has seen the scanner's messages already. */
	(void) set_config_option("client_min_messages", "error", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	extra.escape_string_warning = false;
	while (core_yylex(&value, &start, scanner) != 0)
	{
		unsigned char first = (unsigned char) statement[start];

		/* The value of an identifier, a keyword or a constant such as E'...' is a string. */
		if (!isalpha(first) && !IS_HIGHBIT_SET(first) && first != '_' && first != '"')
			continue;
		if (strlen(value.str) >= NAMEDATALEN)
			continue;
		note_object(AuthIdRelationId, get_role_oid(value.str, true), value.str);
		note_object(NamespaceRelationId, get_namespace_oid(value.str, true), value.str);
	}
	scanner_finish(scanner);
	AtEOXact_GUC(true, level);
}

static void
note_session(void)
{
	int			count = fetch_search_path_array(NULL, 0);
	Oid		   *schemas = palloc(count * sizeof(Oid));

	count = Min(count, fetch_search_path_array(schemas, count));
	for (int i = 0; i < count; i++)
		note_object(NamespaceRelationId, schemas[i], get_namespace_name(schemas[i]));
	pfree(schemas);
	note_object(AuthIdRelationId, GetUserId(), GetUserNameFromId(GetUserId(), true));
}

void
used_names_note(const char *statement)
{
	if (used_by != LOCAL_XID(MyProc))
	{
		HASHCTL		options = {.keysize = sizeof(ObjectAddress), .entrysize = sizeof(UsedName),
		.hcxt = TopTransactionContext};

		used = hash_create("quorum used names", 16, &options, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
		used_by = LOCAL_XID(MyProc);
	}
	note_session();
	note_words(statement);
}

void
used_names_check(void)
{
	HASH_SEQ_STATUS scan;
	const UsedName *entry;

	if (used_by != LOCAL_XID(MyProc))
		return;
	hash_seq_init(&scan, used);
	while ((entry = hash_seq_search(&scan)) != NULL)
		check_name(entry);
}
