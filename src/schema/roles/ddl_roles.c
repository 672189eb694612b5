/*
 * ddl_roles.c
 *	  Statements on roles; see the header.
 *
 * A password must never enter the log.  The server stores a verifier, and accepts that in its place.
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
#include "utils/guc.h"
#include "utils/syscache.h"

#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/conninfo.h"
#include "schema/roles/ddl_roles.h"

/* ---- passwords ---- */

/* NULL if the role has none. */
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

static DefElem *
find_option(const List *options, const char *name)
{
	ListCell   *cell;

	foreach(cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			return lfirst_node(DefElem, cell);
	return NULL;
}

static bool
is_word(const char *text, const char *word)
{
	return pg_strncasecmp(text, word, strlen(word)) == 0;
}

/*
 * Replaces the string constant of the option that begins at `place`.  The scanner finds its end,
 * since it can be written in many forms.
 */
static char *
replace_password(const char *text, int place, const char *secret)
{
	core_yy_extra_type extra;
	core_YYSTYPE value;
	YYLTYPE		location = 0;
	core_yyscan_t scanner = scanner_init(text + place, &extra, &ScanKeywords, ScanKeywordTokens);
	int			from = -1;
	int			to = -1;

	Assert(place >= 0 && (size_t) place < strlen(text));

	/* The first token after [ENCRYPTED] PASSWORD is the constant, and the next one marks its end. */
	while (to < 0 && core_yylex(&value, &location, scanner) != 0)
	{
		if (from >= 0 && is_word(text + place + location, "uescape"))
			(void) core_yylex(&value, &location, scanner);	/* UESCAPE 'c' is part of U&'...' */
		else if (from >= 0)
			to = location;
		else if (!is_word(text + place + location, "encrypted") && !is_word(text + place + location, "password"))
			from = location;
	}
	scanner_finish(scanner);
	if (from < 0)
		elog(ERROR, "the password was not found in the statement");
	return psprintf("%.*s%s %s", place + from, text,
					secret != NULL ? quote_literal_cstr(secret) : "NULL",
					to >= 0 ? text + place + to : "");
}

void
ddl_hide_password(DdlStatement *statement)
{
	const CreateRoleStmt *create = IsA(statement->node, CreateRoleStmt) ? (CreateRoleStmt *) statement->node : NULL;
	const AlterRoleStmt *alter = (AlterRoleStmt *) statement->node;
	const DefElem *password = find_option(create != NULL ? create->options : alter->options, "password");

	/* The parser's location is needed, because the word PASSWORD can also be the name of a role. */
	if (password != NULL && password->arg != NULL)
		statement->record.statement =
			replace_password(statement->record.statement, password->location - statement->location,
							 stored_password(create != NULL ? create->role : get_rolespec_name(alter->role)));
}

bool
ddl_prepares_first_node(const Node *statement)
{
	const AlterRoleStmt *alter = (const AlterRoleStmt *) statement;
	Oid			peers;

	if (!IsA(statement, AlterRoleStmt) || list_length(alter->options) != 1 ||
		find_option(alter->options, "password") == NULL || !superuser() || identity_exists() ||
		identity_is_awaited())
		return false;
	peers = get_role_oid("quorum_peer", true);
	return OidIsValid(peers) && is_member_of_role_nosuper(get_rolespec_oid(alter->role, false), peers);
}

/* ---- on another node ---- */

bool
ddl_sets_stored_password(const AlterRoleStmt *statement)
{
	DefElem    *password = find_option(statement->options, "password");
	char	   *stored = stored_password(get_rolespec_name(statement->role));

	return password != NULL && password->arg != NULL && stored != NULL &&
		strcmp(strVal(password->arg), stored) == 0;
}

/* Other nodes log in as the user in this node's own connection string in the member list. */
char *
ddl_login_of_peers(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	char	   *user = NULL;

	shmem_get_status(status);
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].node_id == shmem_node_id())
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

/*
 * quorumctl has created this server for a logical join, in place of a clone.  Its superuser has no
 * password of its own, and clients expect the cluster's.
 */
static bool
stands_for_clone(void)
{
	const char *stage = GetConfigOption("quorumctl.unfinished", true, false);

	return stage != NULL && strcmp(stage, "clone") == 0;
}

void
ddl_keep_own_password(Node *statement)
{
	AlterRoleStmt *alter = (AlterRoleStmt *) statement;
	DefElem    *password;

	if (!IsA(statement, AlterRoleStmt))
		return;
	password = find_option(alter->options, "password");
	if (password != NULL &&
		((get_rolespec_oid(alter->role, true) == BOOTSTRAP_SUPERUSERID && !stands_for_clone()) ||
		 ddl_is_login_of_peers(get_rolespec_name(alter->role))))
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
