/*
 * shown_keys.c
 *	  Of which tables may this session's client be told the keys?  Process: client backend.
 *
 * Whoever stands in the way of another node's entry is told which row that needs.  It need not be one that he has seen.  When he is told, no catalog can be read
 * any more; so it is asked when his transaction begins to use the table.  The rule is that of the server's own messages about duplicate keys, without its
 * exception for columns.
 *
 * That costs a look into several catalogs, which a short SELECT would feel.  So the answer is remembered beyond the transaction, until one of them changes.
 *
 * Locks: relies on that of the table.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/rls.h"
#include "utils/syscache.h"

#include "transaction/sessions/shown_keys.h"

#define MAX_SHOWN 32			/* of further tables no key is told */

typedef struct Tables
{
	int			count;
	Oid			relids[MAX_SHOWN];
} Tables;

static Tables shown;			/* used by this transaction */
static Tables remembered;		/* whose keys that user may be told */
static Oid	remembered_user = InvalidOid;
static uint32 changes = 0;		/* of the catalogs that say so */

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

/* Privileges, row security and owners of tables; who is a member of what, a superuser, or exempt from row security. */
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
may_be_told(Oid relid, Oid user)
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
		remembered.count %= MAX_SHOWN;	/* a session that uses many begins anew */
		remembered.relids[remembered.count++] = relid;
	}
	return true;
}

/* The outer user: a function that runs as its owner may read what its caller may not. */
pg_attribute_hot void
shown_keys_note_table(Oid relid)
{
	if (shown.count < MAX_SHOWN && !has(&shown, relid) && may_be_told(relid, GetOuterUserId()))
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
