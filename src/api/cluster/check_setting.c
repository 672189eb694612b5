/*
 * check_setting.c
 *	  quorum.check_setting(): would this server accept a value, and start again with it?
 *
 * ALTER SYSTEM checks a value only as it writes it, and does not look for the files that it names.
 * quorumctl calls this on every node before it changes a setting on any.
 *
 * Runs in client backends.  Must never change a setting or load a library.  Locks: none.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/varlena.h"

PG_FUNCTION_INFO_V1(quorum_check_setting);

static const char *const library_settings[] = {
	"shared_preload_libraries", "session_preload_libraries", "local_preload_libraries",
	"archive_library", NULL
};

static const char *const file_settings[] = {
	"hba_file", "ssl_ca_file", "ssl_cert_file", "ssl_crl_file", "ssl_dh_params_file",
	"ssl_key_file", NULL
};

static bool
is_among(const char *name, const char *const *names)
{
	for (; *names != NULL; names++)
		if (pg_strcasecmp(name, *names) == 0)
			return true;
	return false;
}

static bool
is_readable_file(const char *path)
{
	struct stat status;

	return stat(path, &status) == 0 && !S_ISDIR(status.st_mode) && access(path, R_OK) == 0;
}

static bool
is_library_at(const char *path)
{
	if (strncmp(path, "$libdir/", strlen("$libdir/")) == 0)
		path = psprintf("%s%s", pkglib_path, path + strlen("$libdir"));
	return is_readable_file(path) || is_readable_file(psprintf("%s%s", path, DLSUFFIX));
}

/* Searches as the server does.  search_path is a list of directories, separated by colons. */
static bool
library_exists(const char *library, const char *search_path)
{
	if (first_dir_separator(library) != NULL)
		return is_library_at(library);
	while (*search_path != '\0')
	{
		int			length = (int) strcspn(search_path, ":");

		if (is_library_at(psprintf("%.*s/%s", length, search_path, library)))
			return true;
		search_path += length + (search_path[length] == ':');
	}
	return false;
}

static void
check_libraries(const char *name, const char *value)
{
	bool		is_local = pg_strcasecmp(name, "local_preload_libraries") == 0;
	List	   *libraries;
	ListCell   *cell;

	if (!SplitDirectoriesString(pstrdup(value), ',', &libraries))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid list syntax in parameter \"%s\"", name)));
	foreach(cell, libraries)
		if (!library_exists(lfirst(cell), is_local ? "$libdir/plugins" : Dynamic_library_path))
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("library \"%s\" of %s is not installed", (char *) lfirst(cell), name),
					 errdetail("The server would not start, or would refuse connections."),
					 errhint("Correct the name, or install the library on every node.")));
}

Datum
quorum_check_setting(PG_FUNCTION_ARGS)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char	   *value = text_to_cstring(PG_GETARG_TEXT_PP(1));

	/* The answer shows which files exist, so it is only for those who could try the value. */
	if (pg_parameter_aclcheck(name, GetUserId(), ACL_ALTER_SYSTEM) != ACLCHECK_OK)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to set parameter \"%s\"", name),
				 errhint("The ALTER SYSTEM privilege on the parameter is required.")));

	/* As at server start, but without assigning the value. */
	(void) set_config_option(name, value, PGC_POSTMASTER, PGC_S_FILE, GUC_ACTION_SET, false, ERROR,
							 false);
	if (is_among(name, library_settings))
		check_libraries(name, value);
	if (is_among(name, file_settings) && value[0] != '\0' && !is_readable_file(value))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the server cannot read file \"%s\" of %s", value, name),
				 errdetail("A server that needs the file does not start."),
				 errhint("Correct the name, or put the file on every node.")));
	PG_RETURN_VOID();
}
