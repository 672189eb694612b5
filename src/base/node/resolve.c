/*
 * resolve.c
 *	  Resolves the host name in a peer's connection string without blocking.
 *
 * Process: consensus worker, which must never wait.  libpq would block for as long as a name server
 * does not respond.  So names are resolved in a thread of the C library (getaddrinfo_a), which
 * blocks all signals and runs no PostgreSQL code.  Backends do the same, so that they can be canceled.
 *
 * Each connection attempt resolves the name again, since the peer may have moved.  It waits briefly
 * for the result, and then falls back on the addresses already known.  The last working address of
 * each name is kept in a file next to the identity file, in case the node restarts while no name
 * server responds.  Losing that file does no other harm.
 *
 * A request in progress cannot be canceled.  So it is malloc'd, and freed only when the library has
 * finished with it.
 *
 * A link leaves a list of hosts to libpq, and all names if the C library lacks getaddrinfo_a.
 *
 * Locks: none.
 */
#include "postgres.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <unistd.h>

#include "storage/fd.h"

#include "base/node/resolve.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"

#define ADDRESSES_PATH QUORUM_DIRECTORY "/addresses"
#define ADDRESSES_TEMPORARY_PATH QUORUM_DIRECTORY "/addresses.tmp"

#define TIMEOUT_US (250 * INT64CONST(1000))

#define POLL_MS 2

#define KNOWN_NAMES (2 * QUORUM_MAX_MEMBERS)

/* The last working address of a host name. */
typedef struct KnownName
{
	char		host[RESOLVED_HOST_BYTES];
	char		address[RESOLVED_ADDRESS_BYTES];
} KnownName;

static KnownName known_names[KNOWN_NAMES];	/* the oldest is evicted first */
static int	known_count = -1;	/* -1: the file was not read yet */

static bool
is_address(const char *text)
{
	unsigned char bytes[16];

	return inet_pton(AF_INET, text, bytes) == 1 || inet_pton(AF_INET6, text, bytes) == 1;
}

/* ---- the file: one line for each name and its address ---- */

static void
add_known(const char *host, const char *address)
{
	KnownName  *added;

	if (known_count == KNOWN_NAMES)
		memmove(known_names, known_names + 1, --known_count * sizeof(KnownName));
	added = &known_names[known_count++];
	strlcpy(added->host, host, sizeof(added->host));
	strlcpy(added->address, address, sizeof(added->address));
}

static void
read_known(void)
{
	char		host[RESOLVED_HOST_BYTES];
	char		address[RESOLVED_ADDRESS_BYTES];
	FILE	   *file = AllocateFile(ADDRESSES_PATH, "r");

	known_count = 0;
	if (file == NULL)
		return;
	while (fscanf(file, "%255s %63s", host, address) == 2)
		if (is_address(address))
			add_known(host, address);
	FreeFile(file);
}

/* Not synced: it is written when a peer has moved, and read after a restart much later. */
static void
write_known(void)
{
	FILE	   *file = AllocateFile(ADDRESSES_TEMPORARY_PATH, "w");
	bool		is_written = file != NULL;

	for (int i = 0; i < known_count && is_written; i++)
		is_written = fprintf(file, "%s %s\n", known_names[i].host, known_names[i].address) > 0;
	if (file != NULL)
		is_written &= FreeFile(file) == 0;
	if (!is_written || rename(ADDRESSES_TEMPORARY_PATH, ADDRESSES_PATH) != 0)
		ereport(LOG, (errcode_for_file_access(), errmsg("could not write file \"%s\": %m", ADDRESSES_PATH)));
}

static KnownName *
find_known(const char *host)
{
	if (known_count < 0)
		read_known();
	for (int i = 0; i < known_count; i++)
		if (strcmp(known_names[i].host, host) == 0)
			return &known_names[i];
	return NULL;
}

/* ---- the addresses of one peer ---- */

static bool
has_address(const Resolver *resolver, const char *address)
{
	for (uint32 i = 0; i < resolver->address_count; i++)
		if (strcmp(resolver->addresses[i], address) == 0)
			return true;
	return false;
}

static void
add_address(Resolver *resolver, const char *address)
{
	if (!has_address(resolver, address) && resolver->address_count < RESOLVED_ADDRESSES)
		strlcpy(resolver->addresses[resolver->address_count++], address, RESOLVED_ADDRESS_BYTES);
}

/* Moves the last working address to the front. */
static void
prefer_known(Resolver *resolver)
{
	const KnownName *known = find_known(resolver->host);

	for (uint32 i = 1; i < resolver->address_count && known != NULL; i++)
		if (strcmp(resolver->addresses[i], known->address) == 0)
		{
			memcpy(resolver->addresses[i], resolver->addresses[0], RESOLVED_ADDRESS_BYTES);
			strlcpy(resolver->addresses[0], known->address, RESOLVED_ADDRESS_BYTES);
		}
}

void
resolver_note_good(Resolver *resolver, const char *address)
{
	KnownName  *known;

	resolver->failures = 0;
	if (resolver->host[0] == '\0' || address == NULL || !is_address(address))
		return;
	known = find_known(resolver->host);
	if (known != NULL && strcmp(known->address, address) == 0)
		return;
	if (known != NULL)
		strlcpy(known->address, address, sizeof(known->address));
	else
		add_known(resolver->host, address);
	write_known();
}

void
resolver_note_bad(Resolver *resolver)
{
	resolver->failures++;
}

void
resolver_write_hosts(const Resolver *resolver, char *hosts, size_t hosts_size, char *addresses, size_t addresses_size)
{
	hosts[0] = addresses[0] = '\0';
	for (uint32 i = 0; i < resolver->address_count; i++)
	{
		if (i > 0)
		{
			strlcat(hosts, ",", hosts_size);
			strlcat(addresses, ",", addresses_size);
		}
		strlcat(hosts, resolver->host, hosts_size);
		strlcat(addresses, resolver->addresses[(resolver->failures + i) % resolver->address_count], addresses_size);
	}
}

/* ---- lookups ---- */

#ifdef __GLIBC__

typedef struct Resolution
{
	struct gaicb request;
	struct addrinfo hints;
	char		host[RESOLVED_HOST_BYTES];
	struct Resolution *next;	/* in the list of abandoned lookups */
} Resolution;

static Resolution *abandoned = NULL;	/* lookups whose results are no longer needed */

static void
free_resolution(Resolution *resolution)
{
	if (resolution->request.ar_result != NULL)
		freeaddrinfo(resolution->request.ar_result);
	free(resolution);
}

static void
free_abandoned(void)
{
	Resolution **place = &abandoned;

	while (*place != NULL)
	{
		Resolution *resolution = *place;

		if (gai_error(&resolution->request) == EAI_INPROGRESS)
			place = &resolution->next;
		else
		{
			*place = resolution->next;
			free_resolution(resolution);
		}
	}
}

/* Starts a lookup.  If that fails for lack of memory, the next connection attempt retries. */
static void
start_lookup(Resolver *resolver)
{
	Resolution *resolution = calloc(1, sizeof(Resolution));
	struct gaicb *request;

	free_abandoned();
	if (resolution == NULL)
		return;
	strlcpy(resolution->host, resolver->host, sizeof(resolution->host));
	resolution->hints.ai_socktype = SOCK_STREAM;
	resolution->request.ar_name = resolution->host;
	resolution->request.ar_request = &resolution->hints;
	request = &resolution->request;
	if (getaddrinfo_a(GAI_NOWAIT, &request, 1, NULL) == 0)
		resolver->under_way = resolution;
	else
		free(resolution);
}

static void
take_addresses(Resolver *resolver, const struct addrinfo *found)
{
	char		address[RESOLVED_ADDRESS_BYTES];
	Resolver	before = *resolver;

	resolver->address_count = 0;
	for (; found != NULL; found = found->ai_next)
		if (getnameinfo(found->ai_addr, found->ai_addrlen, address, sizeof(address), NULL, 0, NI_NUMERICHOST) == 0)
			add_address(resolver, address);
	for (uint32 i = 0; i < resolver->address_count; i++)
		resolver->has_moved |= !has_address(&before, resolver->addresses[i]);
	prefer_known(resolver);
}

/* Collects the result of the lookup.  Returns EAI_INPROGRESS if there is none yet. */
static int
take_answer(Resolver *resolver)
{
	Resolution *resolution = resolver->under_way;
	int			error = resolution == NULL ? EAI_MEMORY : gai_error(&resolution->request);

	if (resolution == NULL || error == EAI_INPROGRESS)
		return error;
	if (error == 0)
		take_addresses(resolver, resolution->request.ar_result);
	free_resolution(resolution);
	resolver->under_way = NULL;
	return error;
}

void
resolver_forget(Resolver *resolver)
{
	if (resolver->under_way != NULL)
	{
		resolver->under_way->next = abandoned;
		abandoned = resolver->under_way;
	}
	resolver->under_way = NULL;
}

static bool
can_resolve(void)
{
	return true;
}

#else

static void
start_lookup(Resolver *resolver)
{
}

static int
take_answer(Resolver *resolver)
{
	return 0;
}

void
resolver_forget(Resolver *resolver)
{
}

static bool
can_resolve(void)
{
	return false;
}

#endif

bool
resolver_takes(const char *host)
{
	return can_resolve() && host[0] != '\0' && strlen(host) < RESOLVED_HOST_BYTES &&
		strpbrk(host, ",/@ \t\n") == NULL && !is_address(host);
}

static void
set_host(Resolver *resolver, const char *host)
{
	const KnownName *known = host[0] != '\0' ? find_known(host) : NULL;

	resolver_forget(resolver);
	memset(resolver, 0, sizeof(*resolver));
	strlcpy(resolver->host, host, sizeof(resolver->host));
	if (known != NULL)
		add_address(resolver, known->address);
}

void
resolver_set_conninfo(Resolver *resolver, const char *conninfo)
{
	List	   *addresses = conninfo_addresses(conninfo);
	const ConninfoAddress *first = linitial(addresses);
	bool		is_one_name = list_length(addresses) == 1 && first->hostaddr[0] == '\0' && resolver_takes(first->host);

	set_host(resolver, is_one_name ? first->host : "");
}

ResolverState
resolver_run(Resolver *resolver, int64 now_us, char *why, size_t why_size)
{
	int			error;

	if (resolver->host[0] == '\0')
		return RESOLVER_READY;
	if (resolver->wait_until_us == 0)
	{
		/* Do not wait for a lookup that has been pending since an earlier attempt. */
		resolver->wait_until_us = resolver->under_way == NULL ? now_us + TIMEOUT_US : now_us;
		if (resolver->under_way == NULL)
			start_lookup(resolver);
	}
	error = take_answer(resolver);
	if (error == EAI_INPROGRESS && (resolver->address_count == 0 || now_us < resolver->wait_until_us))
		return RESOLVER_WAITS;
	resolver->wait_until_us = 0;
	if (resolver->address_count > 0)
		return RESOLVER_READY;
	snprintf(why, why_size, "could not translate host name \"%s\" to address: %s", resolver->host, gai_strerror(error));
	return RESOLVER_FAILED;
}

List *
resolve_host(const char *host, Deadline deadline, bool (*must_give_up) (void), char **why)
{
	/* Static, so that the next call abandons a lookup that an error has left behind. */
	static Resolver resolver;
	char		reason[RESOLVED_HOST_BYTES * 2];
	ResolverState state;
	List	   *addresses = NIL;

	known_count = -1;			/* the consensus worker may have found other addresses since */
	set_host(&resolver, host);
	while ((state = resolver_run(&resolver, monotonic_us(), reason, sizeof(reason))) == RESOLVER_WAITS)
		if ((must_give_up != NULL && must_give_up()) || !wait_until(deadline, POLL_MS, WAIT_OTHER_NODE))
			break;
	if (state != RESOLVER_READY)
		*why = state == RESOLVER_FAILED ? pstrdup(reason) :
			psprintf("could not translate host name \"%s\" to address: no name server answers", host);
	for (uint32 i = 0; i < resolver.address_count; i++)
		addresses = lappend(addresses, pstrdup(resolver.addresses[i]));
	return addresses;
}
