/*
 * fixed_settings.c
 *	  The settings that affect text exchanged between nodes, and those that the extension's own
 *	  sessions override; see fixed_settings.h.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "base/util/fixed_settings.h"

typedef struct FixedSetting
{
	const char *name;
	const char *value;
} FixedSetting;

/* pg_temp is searched last, or else it would come first. */
static const FixedSetting settings[] = {
	{"search_path", "pg_catalog, pg_temp"},
	{"datestyle", "ISO, YMD"},
	{"intervalstyle", "postgres"},
	{"timezone", "UTC"},
	{"extra_float_digits", "3"},
	{"lc_monetary", "C"},
	{"bytea_output", "hex"},
	{"array_nulls", "on"},
	{"xmlbinary", "base64"},
	{"xmloption", "content"},
	{"quote_all_identifiers", "off"},
	{"standard_conforming_strings", "on"},
	{"transform_null_equals", "off"}
};

/*
 * Defaults of a server, a database or a role that suit applications, but would end or obstruct the
 * extension's own sessions.  The three parts differ in how a setting can be changed.
 */

/* Every supported server lets every role set these, so a connection sends them when it logs in. */
static const FixedSetting session_settings[] = {
	{"role", "none"},
	{"default_transaction_isolation", "read committed"},
	{"default_transaction_read_only", "off"},
	{"default_transaction_deferrable", "off"},
	{"statement_timeout", "0"},
	{"lock_timeout", "0"},
	{"idle_session_timeout", "0"},
	{"idle_in_transaction_session_timeout", "0"},
	{"exit_on_error", "off"},	/* errors are caught, and the work is retried */
	{"client_min_messages", "warning"}, /* the consensus worker may own a link's socket */
	{"jit", "off"}				/* most statements run once */
};

/* A server that lacks one of these would refuse the login, so the receiving end sets them. */
static const FixedSetting newer_session_settings[] = {
	{"transaction_timeout", "0"},	/* 17 */
	{"restrict_nonsystem_relation_kind", ""}	/* 15.8, 16.4; it would forbid our own views */
};

/* For workers alone.  What the origin has committed must be applied, whatever it takes. */
static const FixedSetting worker_settings[] = {
	{"row_security", "off"},
	{"temp_file_limit", "-1"},
	{"track_counts", "on"},
	{"quorum.read_consistency", "local"}
};

void
fix_text_settings(void)
{
	for (int i = 0; i < lengthof(settings); i++)
		(void) set_config_option(settings[i].name, settings[i].value, PGC_USERSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
}

/* PGC_S_OVERRIDE ranks above the configuration file, but below SET. */
static void
override_settings(const FixedSetting *list, int count)
{
	for (int i = 0; i < count; i++)
		if (GetConfigOption(list[i].name, true, false) != NULL)
			SetConfigOption(list[i].name, list[i].value, PGC_SUSET, PGC_S_OVERRIDE);
}

void
fix_worker_settings(void)
{
	override_settings(settings, lengthof(settings));
	override_settings(session_settings, lengthof(session_settings));
	override_settings(newer_session_settings, lengthof(newer_session_settings));
	override_settings(worker_settings, lengthof(worker_settings));
}

/* Any client can use such an application_name, but gains nothing that SET would not give it. */
void
fix_settings_at_login(void)
{
	if (strncmp(application_name, INTERNAL_APPLICATION_PREFIX, strlen(INTERNAL_APPLICATION_PREFIX)) == 0)
		override_settings(newer_session_settings, lengthof(newer_session_settings));
}

/* The server splits options at spaces, which a backslash protects. */
static void
append_options(StringInfo text, const FixedSetting *list, int count)
{
	for (int i = 0; i < count; i++)
	{
		appendStringInfo(text, "%s-c %s=", text->len > 0 ? " " : "", list[i].name);
		for (const char *c = list[i].value; *c != '\0'; c++)
			appendStringInfo(text, "%s%c", *c == ' ' ? "\\" : "", *c);
	}
}

/*
 * Without the settings for texts: dumps are compared with those of nodes that run an earlier release.
 * The dump must not wait for the log, since it may be the apply worker that waits for the dump.
 */
const char *
fixed_settings_of_dump(void)
{
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfoString(&text, "-c quorum.read_consistency=local");
	append_options(&text, session_settings, lengthof(session_settings));
	return text.data;
}

const char *
fixed_settings_of_connection(void)
{
	static char *options = NULL;
	StringInfoData text;

	if (options != NULL)
		return options;
	initStringInfo(&text);
	append_options(&text, settings, lengthof(settings));
	append_options(&text, session_settings, lengthof(session_settings));
	options = MemoryContextStrdup(TopMemoryContext, text.data);
	pfree(text.data);
	return options;
}
