/*
 * compat_settings.c
 *	  See compat_settings.h.
 */
#include "postgres.h"

#include "base/util/compat_settings.h"

struct config_generic **
all_settings(int *count)
{
#if PG_VERSION_NUM < 160000
	*count = GetNumConfigOptions();
	return get_guc_variables();
#else
	return get_guc_variables(count);
#endif
}

struct config_generic *
find_builtin_setting(const char *name, enum config_type type)
{
	int			count;
	struct config_generic **settings = all_settings(&count);

	for (int i = 0; i < count; i++)
		if (strcmp(settings[i]->name, name) == 0 && settings[i]->vartype == type)
			return settings[i];
	elog(ERROR, "the server has no setting \"%s\" of the expected type", name);
}

struct config_bool *
find_bool_setting(const char *name)
{
	return TYPED_SETTING(bool, find_builtin_setting(name, PGC_BOOL));
}

const char *
enum_setting_label(struct config_generic *setting, int value)
{
#if PG_VERSION_NUM < 190000
	return config_enum_lookup_by_value(TYPED_SETTING(enum, setting), value);
#else
	return config_enum_lookup_by_value(setting, value);
#endif
}
