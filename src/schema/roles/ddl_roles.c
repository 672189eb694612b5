/*
 * ddl_roles.c
 *	  Statements on roles; see the header.
 *
 * Must never let a password into the log: the server stores a verifier, and takes that for a password, too.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "parser/scanner.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/conninfo.h"
#include "schema/roles/ddl_roles.h"

bool
ddl_is_of_roles(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_CreateRoleStmt:
		case T_AlterRoleStmt:
		case T_AlterRoleSetStmt:
		case T_DropRoleStmt:
		case T_GrantRoleStmt:
			return true;
		case T_RenameStmt:
			return ((RenameStmt *) statement)->renameType == OBJECT_ROLE;
		default:
			return false;
	}
}

/* ---- passwords ---- */

/* NULL: the role has none. */
static char *
stored_password(const char *role)
{
	HeapTuple	tuple = SearchSysCache1(AUTHNAME, CStringGetDatum(role));
	bool		is_null;
	Datum		secret;
	char	   *stored;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "role \"%s\" is not there", role);
	secret = SysCacheGetAttr(AUTHNAME, tuple, Anum_pg_authid_rolpassword, &is_null);
	stored = is_null ? NULL : TextDatumGetCString(secret);
	ReleaseSysCache(tuple);
	return stored;
}

/* Where the option PASSWORD stands in what the client has sent; -1: there is none.  The word alone may be the name of a role. */
static int
place_of_password(const List *options)
{
	ListCell   *cell;

	foreach(cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "password") == 0 && lfirst_node(DefElem, cell)->arg != NULL)
			return lfirst_node(DefElem, cell)->location;
	return -1;
}

static bool
is_word(const char *text, const char *word)
{
	return pg_strncasecmp(text, word, strlen(word)) == 0;
}

/* The constant behind the option, in whatever form it is written: the first thing that is none of its words. */
static char *
replace_password(const char *text, int place, const char *secret)
{
	core_yy_extra_type extra;
	core_YYSTYPE value;
	YYLTYPE		location = 0;
	core_yyscan_t scanner = scanner_init(text + place, &extra, &ScanKeywords, ScanKeywordTokens);
	int			from = -1;
	int			to = -1;

	while (to < 0 && core_yylex(&value, &location, scanner) != 0)
	{
		if (from >= 0 && is_word(text + place + location, "uescape"))
			(void) core_yylex(&value, &location, scanner);	/* it and its string belong to U&'...' */
		else if (from >= 0)
			to = location;
		else if (!is_word(text + place + location, "encrypted") && !is_word(text + place + location, "password"))
			from = location;
	}
	scanner_finish(scanner);
	if (from < 0)
		elog(ERROR, "the password was not found in the statement");
	return psprintf("%.*s%s %s", place + from, text, secret != NULL ? quote_literal_cstr(secret) : "NULL", to >= 0 ? text + place + to : "");
}

char *
ddl_text_of_role(Node *statement, const char *text, int location)
{
	bool		is_new = IsA(statement, CreateRoleStmt);
	int			place;

	if (!is_new && !IsA(statement, AlterRoleStmt))
		return pstrdup(text);
	place = place_of_password(is_new ? ((CreateRoleStmt *) statement)->options : ((AlterRoleStmt *) statement)->options);
	if (place < 0)
		return pstrdup(text);
	return replace_password(text, place - location,
							stored_password(is_new ? ((CreateRoleStmt *) statement)->role : get_rolespec_name(((AlterRoleStmt *) statement)->role)));
}

/* ---- on another node ---- */

static DefElem *
find_option(const List *options, const char *name)
{
	ListCell   *cell;

	foreach(cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			return lfirst_node(DefElem, cell);
	return NULL;
}

bool
ddl_sets_stored_password(const AlterRoleStmt *statement)
{
	DefElem    *password = find_option(statement->options, "password");
	char	   *stored = stored_password(get_rolespec_name(statement->role));

	return password != NULL && password->arg != NULL && stored != NULL &&
		strcmp(strVal(password->arg), stored) == 0;
}

/* As the connection string says that the other nodes have. */
char *
ddl_login_of_peers(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity identity;
	char	   *user = NULL;

	shmem_get_identity(&identity);
	shmem_get_status(status);
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].node_id == identity.node_id)
			user = conninfo_get_user(status->members[i].conninfo);
	pfree(status);
	return user;
}

bool
ddl_is_login_of_peers(const char *role)
{
	char	   *login = ddl_login_of_peers();

	return login != NULL && strcmp(login, role) == 0;
}

void
ddl_keep_own_password(Node *statement)
{
	AlterRoleStmt *alter = (AlterRoleStmt *) statement;
	DefElem    *password;

	if (!IsA(statement, AlterRoleStmt))
		return;
	password = find_option(alter->options, "password");
	if (password != NULL && (get_rolespec_oid(alter->role, true) == BOOTSTRAP_SUPERUSERID || ddl_is_login_of_peers(get_rolespec_name(alter->role))))
		alter->options = list_delete_ptr(alter->options, password);
}

bool
ddl_role_fits(const char *name, const List *ordinary_roles)
{
	Oid			role = get_role_oid(name, true);
	ListCell   *cell;

	if (!OidIsValid(role))
		return false;
	foreach(cell, ordinary_roles)
		if (strcmp(lfirst(cell), name) == 0)
			return !superuser_arg(role);
	return true;
}
