/*
 * libraries.c
 *	  See libraries.h.
 */
#include "postgres.h"

#include <unistd.h>

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/varlena.h"

#include "base/util/libraries.h"

#define LIBDIR "$libdir"

static bool
file_exists_at(const char *path)
{
	if (strncmp(path, LIBDIR, strlen(LIBDIR)) == 0)
		path = psprintf("%s%s", pkglib_path, path + strlen(LIBDIR));
	return access(psprintf("%s" DLSUFFIX, path), F_OK) == 0 || access(path, F_OK) == 0;
}

bool
library_exists(const char *name)
{
	List	   *directories;
	ListCell   *cell;

	if (strchr(name, '/') != NULL && file_exists_at(name))
		return true;

	/* From version 18 on, the server also searches the path for a name with this prefix. */
	if (PG_VERSION_NUM >= 180000 && strncmp(name, LIBDIR "/", strlen(LIBDIR "/")) == 0)
		name += strlen(LIBDIR "/");
	if (strchr(name, '/') != NULL ||
		!SplitDirectoriesString(pstrdup(Dynamic_library_path), ':', &directories))
		return false;
	foreach(cell, directories)
		if (file_exists_at(psprintf("%s/%s", (char *) lfirst(cell), name)))
			return true;
	return false;
}

/* Older minor releases lack the setting, and allow every plugin. */
static bool
plugin_is_allowed(const char *plugin)
{
	const char *allowed = GetConfigOption("output_plugin_libraries", true, false);
	List	   *names;
	ListCell   *cell;

	if (allowed == NULL || !SplitGUCList(pstrdup(allowed), ',', &names))
		return true;
	foreach(cell, names)
		if (strcmp(lfirst(cell), plugin) == 0)
			return true;
	return false;
}

char *
output_plugin_problem(const char *plugin)
{
	if (!library_exists(plugin))
		return psprintf("output plugin \"%s\" is not installed", plugin);
	if (!plugin_is_allowed(plugin))
		return psprintf("output plugin \"%s\" is not in output_plugin_libraries", plugin);
	return NULL;
}
