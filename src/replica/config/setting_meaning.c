/*
 * setting_meaning.c
 *	  See setting_meaning.h.
 *
 * The server's own parsers read the values.  One that they reject is compared as text.
 */
#include "postgres.h"

#include "pgtime.h"
#include "utils/builtins.h"
#include "utils/formatting.h"
#include "utils/guc_tables.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
#include "utils/varlena.h"

#include "base/util/compat.h"
#include "base/util/compat_settings.h"
#include "base/util/file_bytes.h"
#include "base/util/run_sql.h"
#include "replica/config/setting_meaning.h"
#include "replica/config/stored_config.h"

#define LONGEST_DISPLAYED_VALUE 64
#define LIBDIR "$libdir/"

static uint32
checksum_of(const char *text)
{
	return crc_of(text, strlen(text));
}

static struct config_generic *
definition_of(const char *name)
{
	int			count;
	struct config_generic **settings = all_settings(&count);

	for (int i = 0; i < count; i++)
		if (pg_strcasecmp(settings[i]->name, name) == 0 && (settings[i]->flags & GUC_CUSTOM_PLACEHOLDER) == 0)
			return settings[i];
	return NULL;
}

/* Zones have several names, such as US/Eastern and America/New_York, so take the offsets from UTC. */
static uint32
meaning_of_session_timezone(void)
{
	uint32		checksum = 0;

	for (pg_time_t moment = 0; moment < PG_INT32_MAX; moment += (pg_time_t) 7 * SECS_PER_DAY)
	{
		const struct pg_tm *local = pg_localtime(&moment, session_timezone);

		checksum = checksum * 31 + (local != NULL ? (uint32) local->tm_gmtoff : 0);
	}
	return checksum;
}

/* For the settings whose hooks interpret the value.  A DateStyle can be a part that amends the default. */
static uint32
meaning_by_assignment(const char *name, const char *value)
{
	int			level = NewGUCNestLevel();
	uint32		checksum;

	(void) set_config_option(name, setting_default(name), PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true,
							 DEBUG2, false);
	if (set_config_option(name, value, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, DEBUG2, false) == 0)
		checksum = checksum_of(value);
	else if (strcmp(name, "TimeZone") == 0)
		checksum = meaning_of_session_timezone();
	else
		checksum = checksum_of(GetConfigOption(name, false, false));
	AtEOXact_GUC(true, level);
	return checksum;
}

/* Only the order of search_path counts.  That of libraries depends on how a node was set up. */
static uint32
meaning_of_list(const char *name, const char *value)
{
	bool		has_libraries = strstr(name, "_libraries") != NULL;
	uint32		factor = strcmp(name, "search_path") == 0 ? 31 : 1;
	uint32		checksum = 0;
	List	   *items;
	ListCell   *cell;

	if (has_libraries ? !SplitDirectoriesString(pstrdup(value), ',', &items) :
		!SplitIdentifierString(pstrdup(value), ',', &items))
		return checksum_of(value);
	foreach(cell, items)
	{
		char	   *item = lfirst(cell);
		char	   *suffix = strrchr(item, '.');

		if (has_libraries && suffix != NULL && strcmp(suffix, DLSUFFIX) == 0)
			*suffix = '\0';
		if (has_libraries && strncmp(item, LIBDIR, strlen(LIBDIR)) == 0)
			item += strlen(LIBDIR);
		checksum = checksum * factor + checksum_of(item);
	}
	return checksum;
}

static uint32
meaning_of_string(const struct config_generic *setting, const char *value)
{
	const char *name = setting->name;

	if (strcmp(name, "DateStyle") == 0 || strcmp(name, "TimeZone") == 0 ||
		strcmp(name, "default_text_search_config") == 0)
		return meaning_by_assignment(name, value);
	if ((setting->flags & GUC_LIST_INPUT) != 0)
		return meaning_of_list(name, value);

	/* The server converts from a locale's code set, so that does not count. */
	if (strncmp(name, "lc_", 3) == 0)
		return checksum_of(strcmp(value, "POSIX") == 0 ? "c" : asc_tolower(value, strcspn(value, ".")));
	return checksum_of(value);
}

/*
 * The library that defines the setting may be one that only sessions load.  Without its definition,
 * only the words for booleans and the numbers with a unit are recognized.
 */
static uint32
meaning_of_unknown(const char *value)
{
	bool		is_on;
	int			number;

	if (strlen(value) > 1 && parse_bool(value, &is_on))
		return checksum_of(is_on ? "on" : "off");
	if (!parse_int(value, &number, 0, NULL) &&
		(parse_int(value, &number, GUC_UNIT_MS, NULL) || parse_int(value, &number, GUC_UNIT_KB, NULL)))
		return checksum_of(psprintf("%d", number));
	return checksum_of(value);
}

uint32
setting_meaning(const char *name, const char *value)
{
	struct config_generic *setting = definition_of(name);
	bool		is_on;
	int			number;
	double		real;

	if (setting == NULL)
		return meaning_of_unknown(value);
	if (setting->vartype == PGC_STRING)
		return meaning_of_string(setting, value);
	if (setting->vartype == PGC_BOOL && parse_bool(value, &is_on))
		return checksum_of(is_on ? "on" : "off");
	if (setting->vartype == PGC_INT && parse_int(value, &number, setting->flags, NULL))
		return checksum_of(psprintf("%d", number));
	if (setting->vartype == PGC_REAL && parse_real(value, &real, setting->flags, NULL))
		return checksum_of(psprintf("%g", real));
	if (setting->vartype == PGC_ENUM && config_enum_lookup_by_name(TYPED_SETTING(enum, setting), value, &number))
		return checksum_of(enum_setting_label(setting, number));
	return checksum_of(value);
}

const char *
setting_default(const char *name)
{
	struct config_generic *setting = definition_of(name);
	const char *text;

	if (setting == NULL)
		return NULL;
	switch (setting->vartype)
	{
		case PGC_BOOL:
			return TYPED_SETTING(bool, setting)->boot_val ? "on" : "off";
		case PGC_INT:
			return psprintf("%d", TYPED_SETTING(int, setting)->boot_val);
		case PGC_REAL:
			return psprintf("%g", TYPED_SETTING(real, setting)->boot_val);
		case PGC_ENUM:
			return enum_setting_label(setting, TYPED_SETTING(enum, setting)->boot_val);
		case PGC_STRING:
			break;
	}
	text = TYPED_SETTING(string, setting)->boot_val;

	/* The server assigns this default only after it has read its files. */
	if (strcmp(setting->name, "timezone_abbreviations") == 0)
		return "Default";
	return text != NULL ? text : "";
}

const char *
setting_for_display(const char *name, const char *value)
{
	const struct config_generic *setting = definition_of(name);

	/* Commands and connection strings belong to the machine, but an extension's strings may hold anything. */
	if (setting == NULL || (setting->flags & GUC_SUPERUSER_ONLY) != 0 ||
		(setting->vartype == PGC_STRING && strchr(name, '.') != NULL) ||
		strlen(value) > LONGEST_DISPLAYED_VALUE || strchr(value, '\n') != NULL)
		return NULL;
	return psprintf("'%s'", value);
}

static List *
with_option(List *options, char *name, const char *value)
{
	ConfigItem *item = palloc(sizeof(ConfigItem));

	for (char *dash = strchr(name, '-'); dash != NULL; dash = strchr(dash, '-'))
		*dash = '_';
	*item = (ConfigItem) {name, value};
	return lappend(options, item);
}

/*
 * pg_settings knows short options such as -N, but hides what this worker has overridden, and what no
 * library defines.  Those are in postmaster.opts, which has each argument in double quotes.
 */
List *
command_line_settings(void)
{
	SqlResult	known = sql_execute("SELECT name, current_setting(name) FROM pg_settings"
									" WHERE source = 'command line'", (SqlOptions) {.flags = SQL_READ_ONLY});
	List	   *options = NIL;
	bool		follows_c = false;
	StringInfoData text;
	char	   *next = file_read("postmaster.opts", MaxAllocSize / 4, &text) ? strstr(text.data, " \"") : NULL;

	while (next != NULL)
	{
		char	   *argument = next + 2;
		char	   *end = strstr(argument, "\" \"");
		char	   *value;

		next = end != NULL ? end + 1 : NULL;
		if (end == NULL && (end = strrchr(argument, '"')) == NULL)
			break;
		*end = '\0';
		value = strchr(argument, '=');
		if (value != NULL && (follows_c || strncmp(argument, "--", 2) == 0 || strncmp(argument, "-c", 2) == 0))
		{
			*value = '\0';
			options = with_option(options, follows_c ? argument : argument + 2, value + 1);
		}
		follows_c = strcmp(argument, "-c") == 0;
	}
	for (uint64 i = 0; i < known.row_count; i++)
		options = with_option(options, sql_text(&known, i, 0), sql_text(&known, i, 1));
	return options;
}
