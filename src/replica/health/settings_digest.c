/*
 * settings_digest.c
 *	  Lists the settings that this server runs with, by their meaning; see config_meaning.h.
 *
 * This worker overrides many settings, and its role and database may too.  So the server's values are
 * taken from the defaults, the files and the command line.
 */
#include "postgres.h"

#include "utils/formatting.h"

#include "base/util/file_bytes.h"
#include "base/util/run_sql.h"
#include "replica/config/next_start.h"
#include "replica/config/setting_meaning.h"
#include "replica/config/stored_config.h"
#include "replica/health/config_meaning.h"

/* ConfigItems, of which the last for a name counts.  The value NULL stands for the default. */
static List *
settings_in_effect(void)
{
	List	   *settings = list_concat(next_start_settings(NIL), command_line_settings());

	/* A reload does not change these, whatever the files say now. */
	SqlResult	running = sql_execute(
		"SELECT name, CASE WHEN source IN ('configuration file', 'command line') THEN current_setting(name) END"
		" FROM pg_settings WHERE context = 'postmaster'", (SqlOptions) {.flags = SQL_READ_ONLY});

	for (uint64 i = 0; i < running.row_count; i++)
	{
		ConfigItem *item = palloc(sizeof(ConfigItem));

		*item = (ConfigItem) {sql_text(&running, i, 0), sql_text(&running, i, 1)};
		settings = lappend(settings, item);
	}
	return settings;
}

static int
compare_names(const ListCell *a, const ListCell *b)
{
	return pg_strcasecmp(((ConfigItem *) lfirst(a))->name, ((ConfigItem *) lfirst(b))->name);
}

/* Returns the meaning. */
static uint32
add_setting(ConfigMeaning *meaning, const char *name, const char *value, bool is_other)
{
	const char *default_value = setting_default(name);
	const char *shown = setting_for_display(name, value);
	uint32		checksum = setting_meaning(name, value);
	bool		is_default = default_value != NULL && checksum == setting_meaning(name, default_value);
	char	   *line = psprintf(DIGEST_SETTING_FORMAT, name, checksum, crc_of(value, strlen(value)), is_default,
								shown != NULL ? shown : "");

	if (is_other && !is_default)
		meaning->others_checksum += crc_of(name, strlen(name)) * (checksum * 2 + 1);
	if (strlen(meaning->settings) + strlen(line) < sizeof(meaning->settings))
		strlcat(meaning->settings, line, sizeof(meaning->settings));
	else
		meaning->lacks_settings = true;
	return checksum;
}

void
settings_digest_fill(ConfigMeaning *meaning)
{
	List	   *settings = settings_in_effect();
	List	   *others = NIL;
	ListCell   *cell;

	meaning->settings[0] = '\0';
	meaning->others_checksum = 0;
	meaning->lacks_settings = false;
	for (int i = 0; i < digest_item_count; i++)
		if (digest_items[i].kind == PROBLEM_SETTINGS_DIFFER)
		{
			const char *name = digest_items[i].name;
			const ConfigItem *item = config_item_find(settings, name);

			meaning->values[i] = add_setting(meaning, name, item != NULL ? item->value : setting_default(name), false);
		}

	foreach(cell, settings)
	{
		ConfigItem *item = lfirst(cell);

		item->name = asc_tolower(item->name, strlen(item->name));
		if (item->value != NULL && config_item_find(settings, item->name) == item &&
			config_digest_is_other(item->name))
			others = lappend(others, item);
	}
	list_sort(others, compare_names);
	foreach(cell, others)
		(void) add_setting(meaning, ((ConfigItem *) lfirst(cell))->name, ((ConfigItem *) lfirst(cell))->value, true);
}

uint32
time_zone_checksum(void)
{
	const ConfigItem *item = config_item_find(settings_in_effect(), "TimeZone");
	const char *value = item != NULL && item->value != NULL ? item->value : setting_default("TimeZone");
	const char *name = asc_tolower(value, strlen(value));

	if (strncmp(name, "etc/", 4) == 0)
		name += 4;
	if (strcmp(name, "gmt") == 0)
		name = "utc";
	return crc_of((const uint8 *) name, strlen(name));
}
