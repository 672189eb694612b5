/*
 * worker_type.c
 *	  Tells users' work from work that is simply repeated if it is aborted.
 */
#include "postgres.h"

#include "pgstat.h"

#include "base/node/worker_type.h"
#include "base/util/compat.h"
#include "base/util/fixed_settings.h"

bool
process_works_for_user(int pid)
{
	bool		result = !is_our_worker(pid);

	/* Any client can choose that application_name, but it only loses by doing so. */
	for (int i = 1; result && i <= pgstat_fetch_stat_numbackends(); i++)
	{
		const PgBackendStatus *backend = &pgstat_get_local_beentry_by_index(i)->backendStatus;

		if (backend->st_procpid == pid)
			result = backend->st_backendType != B_AUTOVAC_WORKER &&
				strncmp(backend->st_appname, INTERNAL_APPLICATION_PREFIX, strlen(INTERNAL_APPLICATION_PREFIX)) != 0;
	}
	pgstat_clear_backend_activity_snapshot();
	return result;
}
