/*
 * peer_login.c
 *	  Logs in to another member's server, and sends the CALL that starts a stream.
 *
 * Process: consensus worker.  Must never wait, or reveal a conninfo.
 *
 * A login takes its connection slot before it is authenticated.  So applications that open too many
 * connections, and logins that stall before authentication, can lock everyone else out, regardless
 * of reserved slots.  Walsenders have separate slots, so a link can connect as one.  A walsender
 * runs ordinary statements, though not with the extended protocol, and pg_hba.conf treats one that
 * names a database as an ordinary connection.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "base/node/node_passwords.h"
#include "base/util/fixed_settings.h"
#include "consensus/transport/peer_login.h"

/*
 * The order of the keywords matters: the conninfo overrides those before it, and is overridden by
 * those after it.  TCP is set to detect a dead peer within seconds, so that the socket of a
 * vanished host does not linger.
 */
PGconn *
login_start(const TransportPeer *member, const Resolver *resolver, const TransportIdentity *self, LinkKind kind)
{
	char		hosts[RESOLVED_ADDRESSES * RESOLVED_HOST_BYTES];
	char		addresses[RESOLVED_ADDRESSES * RESOLVED_ADDRESS_BYTES];
	char		application_name[NAMEDATALEN * 2 + 32];
	const char *keywords[] = {
		"keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count", "tcp_user_timeout",
		"connect_timeout", "gssencmode", "password", "dbname", "host", "hostaddr", "application_name",
		"replication", "options", "client_encoding", NULL
	};
	const char *values[] = {
		"1", "3", "1", "3", "3000",
		"2", "disable", node_password_for(member->conninfo, NULL), member->conninfo, hosts, addresses, application_name,
		kind == LINK_WALSENDER ? "database" : "false", fixed_settings_of_connection(),
		"SQL_ASCII",			/* the database's default may have no conversion to its encoding */
		NULL
	};
	PGconn	   *connection;

	/*
	 * Pass host names along with the addresses, for certificates and password files.  libpq ignores
	 * empty values.
	 */
	resolver_write_hosts(resolver, hosts, sizeof(hosts), addresses, sizeof(addresses));
	snprintf(application_name, sizeof(application_name), "pg_quorum %s -> %s", self->node_name, member->node_name);
	connection = PQconnectStartParams(keywords, values, true);
	if (connection != NULL)
		PQsetErrorVerbosity(connection, PQERRORS_VERBOSE);
	return connection;
}

/* Uses the simple query protocol, the only one that a walsender supports. */
static bool
send_call(PGconn *connection, const char *const *arguments, int count)
{
	StringInfoData call;
	bool		sent = true;

	initStringInfo(&call);
	appendStringInfoString(&call, "CALL quorum.peer_stream(");
	for (int i = 0; i < count && sent; i++)
	{
		char	   *literal = PQescapeLiteral(connection, arguments[i], strlen(arguments[i]));

		sent = literal != NULL;
		if (sent)
			appendStringInfo(&call, "%s%s", i > 0 ? ", " : "", literal);
		PQfreemem(literal);
	}
	appendStringInfoChar(&call, ')');
	sent = sent && PQsendQuery(connection, call.data) != 0;
	pfree(call.data);
	return sent;
}

int
login_call_stream(PGconn *connection, LinkKind kind, const TransportPeer *member,
				  const TransportIdentity *self, int version)
{
	char		version_text[16];
	char		cluster_id[24];
	char		from_node_id[16];
	char		to_node_id[16];
	char		incarnation[24];
	char		journal[64];
	const char *arguments[] = {version_text, cluster_id, from_node_id, self->node_name, to_node_id,
							   incarnation, journal, self->generation};

	snprintf(version_text, sizeof(version_text), "%d", version);
	snprintf(cluster_id, sizeof(cluster_id), "%016llx", (unsigned long long) self->cluster_id);
	snprintf(from_node_id, sizeof(from_node_id), "%u", self->node_id);
	snprintf(to_node_id, sizeof(to_node_id), "%u", member->node_id);
	snprintf(incarnation, sizeof(incarnation), "%llu", (unsigned long long) self->incarnation);
	snprintf(journal, sizeof(journal), "%016llx:%016llx:%llu", (unsigned long long) self->journal_incarnation,
			 (unsigned long long) self->start_nonce, (unsigned long long) self->recovered_position);

	PQsetErrorVerbosity(connection, PQERRORS_DEFAULT);
	if (PQsetnonblocking(connection, 1) != 0 || !send_call(connection, arguments, lengthof(arguments)))
		return -1;
	return PQflush(connection);
}
