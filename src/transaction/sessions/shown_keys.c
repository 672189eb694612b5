/*
 * shown_keys.c
 *	  Tracks the tables whose key values this session's client may see.  Runs in client backends.
 *
 * The error for a transaction that blocked apply names the row that the entry needed, which the
 * client may never have seen.  The catalogs cannot be read when that error is raised, so privileges
 * are checked when the transaction first uses the table.  The rule is that of PostgreSQL's
 * duplicate key messages, without the exception for column privileges.
 *
 * The check reads several catalogs, which would slow down a short SELECT.  So the result is cached
 * across transactions until one of those catalogs changes.
 *
 * Locks: relies on the caller's lock on the table.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/rls.h"
#include "utils/syscache.h"

#include "transaction/sessions/shown_keys.h"

#define MAX_SHOWN 32			/* keys of further tables are not shown */

typedef struct Tables
{
	int			count;
	Oid			relids[MAX_SHOWN];
} Tables;

static Tables shown;			/* used by this transaction */
static Tables remembered;		/* tables whose keys remembered_user may see */
static Oid	remembered_user = InvalidOid;
static uint32 changes = 0;		/* number of invalidations received */

static bool
has(const Tables *tables, Oid relid)
{
	for (int i = 0; i < tables->count; i++)
		if (tables->relids[i] == relid)
			return true;
	return false;
}

static void
note_change(Datum argument, int cache, uint32 hash)
{
	changes++;
	remembered.count = 0;
}

/*
 * Watches table privileges, row security and ownership, as well as role membership and the
 * SUPERUSER and BYPASSRLS attributes.
 */
static void
watch_catalogs(void)
{
	const int	caches[] = {RELOID, AUTHMEMROLEMEM, AUTHOID, DATABASEOID};
	static bool watches = false;

	for (int i = 0; i < lengthof(caches) && !watches; i++)
		CacheRegisterSyscacheCallback(caches[i], note_change, (Datum) 0);
	watches = true;
}

static bool
may_see_keys(Oid relid, Oid user)
{
	uint32		changes_before;

	watch_catalogs();
	if (user != remembered_user)
		remembered.count = 0;
	remembered_user = user;
	if (has(&remembered, relid))
		return true;
	changes_before = changes;
	if (pg_class_aclcheck(relid, user, ACL_SELECT) != ACLCHECK_OK || check_enable_rls(relid, user, true) == RLS_ENABLED)
		return false;
	if (changes == changes_before)
	{
		remembered.count %= MAX_SHOWN;	/* start over when the cache is full */
		remembered.relids[remembered.count++] = relid;
	}
	return true;
}

/* Checks the outer user, since a SECURITY DEFINER function may read what its caller may not. */
pg_attribute_hot void
shown_keys_note_table(Oid relid)
{
	if (shown.count < MAX_SHOWN && !has(&shown, relid) && may_see_keys(relid, GetOuterUserId()))
		shown.relids[shown.count++] = relid;
}

bool
shown_keys_may_show(Oid relid)
{
	return has(&shown, relid);
}

pg_attribute_hot void
shown_keys_forget(void)
{
	shown.count = 0;
}
