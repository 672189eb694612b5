/*
 * names.c
 *	  Names of locks, queues and settings, and the privileges to use them.  See names.h.
 *
 * The PL/pgSQL functions run as the extension's owner, so privileges are checked for the outer
 * role: the session user, or the role set by SET ROLE.  No role counts in a security-restricted
 * operation, where the server runs a table owner's code in another user's session or in a
 * background process, as for ANALYZE or for an index during apply.  Reserved names cannot be used
 * there.
 *
 * Locks: those of base/catalog/name_rules.c.
 */
#include "postgres.h"

#include "datatype/timestamp.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "api/services/names.h"
#include "api/services/services_worker.h"
#include "base/catalog/name_rules.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "ipc/proposals/turn.h"
#include "ipc/services/lease_clock.h"
#include "schema/common/extension_guard.h"
#include "transaction/sessions/may_write.h"

/* The view of locks shows a ttl as an interval, so it must fit in 64 bits of microseconds. */
#define LONGEST_MS (100000.0 * DAYS_PER_YEAR * SECS_PER_DAY * 1000.0)

PG_FUNCTION_INFO_V1(quorum_use_name);
PG_FUNCTION_INFO_V1(quorum_use_services);
PG_FUNCTION_INFO_V1(quorum_may_use_name);
PG_FUNCTION_INFO_V1(quorum_place);
PG_FUNCTION_INFO_V1(quorum_place_age);

void
service_report_null(const char *argument)
{
	ereport(ERROR,
			(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
			 errmsg("%s cannot be NULL", argument)));
}

static void
check_name(const char *name, const char *what)
{
	if (name[0] == '\0' || strlen(name) > SERVICE_NAME_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the name of a %s must have 1 to %d bytes", what, SERVICE_NAME_MAX),
				 errdetail("The given name has %zu bytes.", strlen(name))));
}

static bool
may_use_name(List *rules, const char *name)
{
	if (InSecurityRestrictedOperation())
		return !name_is_reserved(rules, name);
	return name_may_be_used(rules, name, GetOuterUserId());
}

/* A dump can be restored before there is a cluster, which then begins with its rows. */
static void
require_services(void)
{
	if (!session_restores_dump() || identity_exists())
		services_require_ready();
}

void
service_use_name(const char *name, const char *what)
{
	check_name(name, what);
	require_services();
	if (!may_use_name(name_rules_read(), name))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied for %s \"%s\"", what, name),
				 errhint("Ask an administrator to grant access with quorum.reserve_names().")));
}

int64
service_interval_or_zero_ms(Datum datum, const char *argument)
{
	const Interval *interval = DatumGetIntervalP(datum);

	return interval->month == 0 && interval->day == 0 && interval->time == 0 ? 0 : service_interval_ms(datum, argument);
}

int64
service_interval_ms(Datum datum, const char *argument)
{
	const Interval *interval = DatumGetIntervalP(datum);
	double		ms = ((double) interval->month * DAYS_PER_MONTH + interval->day) * SECS_PER_DAY * 1000.0 +
		(double) interval->time / 1000.0;

	if (ms < 1 || ms > LONGEST_MS)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("%s must be a positive interval of at most 100000 years", argument)));
	return (int64) ms;
}

/* ---- for the PL/pgSQL functions and the views ---- */

Datum
quorum_use_name(PG_FUNCTION_ARGS)
{
	char	   *what = PG_ARGISNULL(1) ? "name" : text_to_cstring(PG_GETARG_TEXT_PP(1));

	if (PG_ARGISNULL(0))
		service_report_null(psprintf("the name of a %s", what));
	service_use_name(text_to_cstring(PG_GETARG_TEXT_PP(0)), what);
	PG_RETURN_DATUM(PG_GETARG_DATUM(0));
}

Datum
quorum_use_services(PG_FUNCTION_ARGS)
{
	require_services();
	PG_RETURN_VOID();
}

/* Called for each row of a view, so the rules are cached for the statement. */
Datum
quorum_may_use_name(PG_FUNCTION_ARGS)
{
	typedef struct Rules
	{
		List	   *rules;
	} Rules;
	Rules	   *known = fcinfo->flinfo->fn_extra;

	if (known == NULL)
	{
		if (shmem_is_witness())
			gate_report_witness();
		MemoryContext old_context = MemoryContextSwitchTo(fcinfo->flinfo->fn_mcxt);

		known = palloc(sizeof(Rules));
		known->rules = name_rules_read();
		fcinfo->flinfo->fn_extra = known;
		MemoryContextSwitchTo(old_context);
	}
	PG_RETURN_BOOL(known->rules == NIL || may_use_name(known->rules, text_to_cstring(PG_GETARG_TEXT_PP(0))));
}

/* Returns the log index after the last one that this node has applied. */
Datum
quorum_place(PG_FUNCTION_ARGS)
{
	PG_RETURN_INT64((int64) turn_applied_index() + 1);
}

Datum
quorum_place_age(PG_FUNCTION_ARGS)
{
	Interval   *age = palloc0(sizeof(Interval));

	age->time = lease_clock_age_ms((uint64) PG_GETARG_INT64(0)) * 1000;
	PG_RETURN_INTERVAL_P(age);
}
