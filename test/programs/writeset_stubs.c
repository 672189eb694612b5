/*
 * writeset_stubs.c
 *	  What log/entries/writeset.c needs in a test module.  From PostgreSQL 16 on, pg_quorum.so does
 *	  not export its functions.
 */
#include "postgres.h"

#include "base/catalog/instance.h"
#include "base/node/log_format.h"

int
log_format_in_force(void)
{
	return LOG_FORMAT_NEWEST;
}

void
require_log_format(int format, const char *lack)
{
	(void) format;
	(void) lack;
}

uint32
own_database_tag(void)
{
	return 0;
}
