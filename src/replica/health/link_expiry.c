/*
 * link_expiry.c
 *	  Reports a password or certificate of the links that expires soon, or has expired.
 *
 * Each node looks at its own: the password of its peer role, the certificate of its server, and the
 * client certificates that it presents to the others.  The links may not need all of them, so an expiry
 * becomes urgent only when a login fails.
 *
 * Process: check worker.  Locks: none.
 */
#include "postgres.h"

#include <unistd.h>
#ifdef USE_OPENSSL
#include <openssl/err.h>
#include <openssl/pem.h>
#endif

#include "catalog/pg_authid.h"
#include "storage/fd.h"
#include "utils/guc.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/worker_step.h"
#include "ipc/status/node_problems.h"
#include "replica/health/link_expiry.h"
#include "replica/health/link_problems.h"
#include "transaction/remote/leader_request.h"

#define NOTICE_US (7 * USECS_PER_DAY)

/* The credential that expires first. */
typedef struct Expiry
{
	TimestampTz at;
	const char *what;
} Expiry;

static void
note_expiry(Expiry *first, TimestampTz at, const char *what)
{
	if (at < first->at)
		*first = (Expiry) {at, what};
}

static TimestampTz
password_expiry(const char *name)
{
	TimestampTz valid_until = DT_NOEND;
	MemoryContext context = CurrentMemoryContext;
	HeapTuple	role;

	worker_begin_transaction();
	role = SearchSysCache1(AUTHNAME, CStringGetDatum(name));
	if (role != NULL)
	{
		bool		is_null;
		Datum		value = SysCacheGetAttr(AUTHNAME, role, Anum_pg_authid_rolvaliduntil, &is_null);

		if (!is_null)
			valid_until = DatumGetTimestampTz(value);
		ReleaseSysCache(role);
	}
	worker_commit_transaction();
	MemoryContextSwitchTo(context);
	return valid_until;
}

/* Of the first certificate in the file.  A file that cannot be read is for a trial login to find. */
static TimestampTz
certificate_expiry(const char *path)
{
	TimestampTz valid_until = DT_NOEND;
#ifdef USE_OPENSSL
	FILE	   *file = AllocateFile(path, "r");
	X509	   *certificate;
	int			days;
	int			seconds;

	if (file == NULL)
		return valid_until;
	certificate = PEM_read_X509(file, NULL, NULL, NULL);
	if (certificate != NULL)
	{
		ASN1_TIME  *epoch = ASN1_TIME_set(NULL, 0);

		if (epoch != NULL && ASN1_TIME_diff(&days, &seconds, epoch, X509_get_notAfter(certificate)))
			valid_until = time_t_to_timestamptz((pg_time_t) days * SECS_PER_DAY + seconds);
		ASN1_TIME_free(epoch);
		X509_free(certificate);
	}
	ERR_clear_error();			/* libpq shares the queue */
	FreeFile(file);
#endif
	return valid_until;
}

/* The file that libpq would take for that option. */
static const char *
file_of(const char *conninfo, const char *option, const char *variable, const char *default_name)
{
	const char *path = conninfo_get_option(conninfo, option);
	char		home[MAXPGPATH];

	if (path == NULL)
		path = getenv(variable);
	if (path != NULL && path[0] != '\0')
		return path;
	return get_home_path(home) ? psprintf("%s/.postgresql/%s", home, default_name) : "";
}

static bool
may_use_tls(const char *conninfo)
{
	char	   *mode = conninfo_get_option(conninfo, "sslmode");

	return mode == NULL || strcmp(mode, "disable") != 0;
}

/* Without a root certificate, libpq accepts an expired server certificate. */
static bool
verifies_server(const char *conninfo)
{
	const char *root = file_of(conninfo, "sslrootcert", "PGSSLROOTCERT", "root.crt");

	return may_use_tls(conninfo) && (strcmp(root, "system") == 0 || access(root, F_OK) == 0);
}

static void
look_at_certificates(const NodeStatus *status, const MemberState *self, TimestampTz server, Expiry *first)
{
	if (verifies_server(self->conninfo))
		note_expiry(first, server, "the server certificate");
	for (int i = 0; i < status->member_count; i++)
	{
		const char *conninfo = status->members[i].conninfo;

		if (&status->members[i] != self && may_use_tls(conninfo))
			note_expiry(first, certificate_expiry(file_of(conninfo, "sslcert", "PGSSLCERT", "postgresql.crt")),
						"a client certificate");
	}
}

void
link_expiry_look(void)
{
	static TimestampTz loaded_at = DT_NOBEGIN;
	static TimestampTz server_expiry = DT_NOEND;
	static TimestampTz tried_for = DT_NOEND;
	NodeStatus *status = palloc(sizeof(NodeStatus));
	TimestampTz now = GetCurrentTimestamp();
	Expiry		first = {DT_NOEND, NULL};
	bool		uses_tls = strcmp(GetConfigOption("ssl", false, false), "on") == 0;
	const MemberState *self;
	char	   *detail = NULL;
	bool		is_urgent;

	/* The server takes a renewed certificate only at a reload. */
	if (loaded_at != PgReloadTime)
		server_expiry = uses_tls ? certificate_expiry(GetConfigOption("ssl_cert_file", false, false)) : DT_NOEND;
	loaded_at = PgReloadTime;

	shmem_get_status(status);
	self = status_member(status, shmem_node_id());
	if (self != NULL && status->member_count > 1 && pg_atomic_read_u32(&QuorumShmem->removed) == 0)
	{
		char	   *role = conninfo_get_user(self->conninfo);

		if (role != NULL)
			note_expiry(&first, password_expiry(role), psprintf("the password of role \"%s\"", role));
		if (uses_tls)
			look_at_certificates(status, self, server_expiry, &first);
	}
	if (first.at < now + NOTICE_US)
		detail = psprintf("%s is valid until %s", first.what, timestamptz_to_str(first.at));
	is_urgent = first.at <= now && link_problems_login_fails(tried_for != first.at);
	tried_for = first.at <= now ? first.at : DT_NOEND;
	node_problem_set_or_clear(PROBLEM_CREDENTIAL_EXPIRED, is_urgent ? detail : NULL);
	node_problem_set_or_clear(PROBLEM_CREDENTIAL_EXPIRES, is_urgent ? NULL : detail);
}
