/*
 * internal_identity.c
 *	  Becomes the bootstrap superuser, and goes back.  See the header.  Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "utils/guc.h"

#include "base/util/fixed_settings.h"
#include "base/util/internal_identity.h"

/* Beside PostgreSQL's bits of the security context, so that the abort of a transaction clears it. */
#define SECURITY_INTERNAL_IDENTITY 0x4000

bool
internal_identity_is_assumed(void)
{
	Oid			user;
	int			context;

	GetUserIdAndSecContext(&user, &context);
	return (context & SECURITY_INTERNAL_IDENTITY) != 0;
}

void
internal_identity_assume(InternalIdentity *saved)
{
	GetUserIdAndSecContext(&saved->user_id, &saved->security_context);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, saved->security_context |
						   SECURITY_LOCAL_USERID_CHANGE | SECURITY_INTERNAL_IDENTITY);
	saved->guc_nest_level = NewGUCNestLevel();
	fix_text_settings();
}

void
internal_identity_restore(const InternalIdentity *saved)
{
	AtEOXact_GUC(true, saved->guc_nest_level);
	SetUserIdAndSecContext(saved->user_id, saved->security_context);
}
