/*
 * label_provider.c
 *	  A provider of security labels, "tags", that accepts every label but one.  Tests LOAD it.
 */
#include "postgres.h"

#include "commands/seclabel.h"
#include "fmgr.h"

PG_MODULE_MAGIC;

void		_PG_init(void);

static void
check_label(const ObjectAddress *object pg_attribute_unused(), const char *label)
{
	if (label != NULL && strcmp(label, "invalid") == 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_NAME), errmsg("invalid label")));
}

void
_PG_init(void)
{
	register_label_provider("tags", check_label);
}
