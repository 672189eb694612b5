/*
 * node_passwords.c
 *	  The file with this node's passwords; see the header.
 *
 * It consists of strings that end with a zero byte: the version, and then for each role its name,
 * its password, and the CRC32C of the password that this one supersedes, in hexadecimal.  A
 * big-endian CRC32C of all that follows.  quorumctl reads the file too (base/passwords.py).
 *
 * Base backups skip the file, so a backup does not give access to the cluster.  It lies outside the
 * journal's directory, because a node that rejoins still needs it.
 *
 * Must never put a password into a message.  Locks: an object lock while the file is rewritten.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "catalog/pg_authid.h"
#include "libpq-fe.h"
#include "libpq/pqformat.h"
#include "storage/fd.h"
#include "storage/lmgr.h"

#include "base/node/node_passwords.h"
#include "base/util/conninfo.h"
#include "base/util/file_bytes.h"

#define DIRECTORY "pg_quorum"
#define PATH DIRECTORY "/pgsql_tmp_passwords"
#define VERSION "1"
#define CRC_BYTES 4
#define MAX_BYTES (1024 * 1024)
#define PASSWORDS_LOCK 0x5150	/* a sub-ID that no other lock on pg_authid has */

typedef struct NodePassword
{
	const char *role;
	const char *password;
	const char *superseded;		/* a checksum_of() */
} NodePassword;

static char *
checksum_of(const char *password)
{
	return psprintf("%08X", crc_of(password, strlen(password)));
}

/* ---- libpq's password file ---- */

/*
 * libpq reads its file only when a connection starts.  It looks the password up by "host", and then
 * finds that "hostaddr" is invalid, so it asks no name server and opens no socket.
 */
static char *
password_for_address(const char *conninfo, const char *user, const ConninfoAddress *address)
{
	const char *keywords[] = {"dbname", "user", "host", "port", "hostaddr", NULL};
	const char *values[] = {conninfo, user, address->name, address->port, "none", NULL};
	PGconn	   *connection = PQconnectStartParams(keywords, values, true);
	char	   *password = pstrdup(connection != NULL ? PQpass(connection) : "");

	PQfinish(connection);
	return password;
}

char *
password_in_file(const char *conninfo)
{
	return password_for_address(conninfo, NULL, linitial(conninfo_addresses(conninfo)));
}

bool
password_file_covers(const char *conninfo)
{
	ListCell   *cell;

	foreach(cell, conninfo_addresses(conninfo))
		if (password_for_address(conninfo, NULL, lfirst(cell))[0] == '\0')
			return false;
	return true;
}

/* ---- our file ---- */

/* Returns NULL if no whole string is left. */
static const char *
take_string(const char **position, const char *end)
{
	const char *string = *position;
	const char *zero = memchr(string, '\0', end - string);

	if (zero == NULL)
		return NULL;
	*position = zero + 1;
	return string;
}

/* A file that is damaged or unreadable counts as empty, and the links then report the missing password. */
static List *
read_passwords(void)
{
	StringInfoData bytes;
	List	   *passwords = NIL;
	const char *position;
	const char *end;

	if (access(PATH, R_OK) != 0 || !file_read(PATH, MAX_BYTES, &bytes) ||
		bytes.len < sizeof(VERSION) + CRC_BYTES || memcmp(bytes.data, VERSION, sizeof(VERSION)) != 0)
		return NIL;
	end = bytes.data + bytes.len - CRC_BYTES;
	if (get_uint32((const uint8 *) end) != crc_of(bytes.data, end - bytes.data))
		return NIL;
	for (position = bytes.data + sizeof(VERSION); position < end;)
	{
		NodePassword *entry = palloc(sizeof(NodePassword));

		entry->role = take_string(&position, end);
		entry->password = take_string(&position, end);
		entry->superseded = take_string(&position, end);
		if (entry->superseded == NULL)
			return NIL;
		passwords = lappend(passwords, entry);
	}
	return passwords;
}

static const NodePassword *
find_password(const char *role)
{
	ListCell   *cell;

	foreach(cell, read_passwords())
		if (role == NULL || strcmp(((NodePassword *) lfirst(cell))->role, role) == 0)
			return lfirst(cell);
	return NULL;
}

bool
node_password_exists(const char *role)
{
	return find_password(role) != NULL;
}

char *
node_password_for(const char *conninfo, const char *user)
{
	const char *role = user != NULL ? user : conninfo_get_user(conninfo);
	const NodePassword *stored = role != NULL ? find_password(role) : NULL;
	ListCell   *cell;

	if (stored == NULL)
		return NULL;
	foreach(cell, conninfo_addresses(conninfo))
	{
		const char *found = password_for_address(conninfo, user, lfirst(cell));

		if (found[0] != '\0' && strcmp(found, stored->password) != 0 &&
			strcmp(checksum_of(found), stored->superseded) != 0)
			return NULL;
	}
	return pstrdup(stored->password);
}

static void
append_password(StringInfo bytes, const NodePassword *entry)
{
	appendBinaryStringInfo(bytes, entry->role, (int) strlen(entry->role) + 1);
	appendBinaryStringInfo(bytes, entry->password, (int) strlen(entry->password) + 1);
	appendBinaryStringInfo(bytes, entry->superseded, (int) strlen(entry->superseded) + 1);
}

void
node_passwords_lock(void)
{
	LockSharedObject(AuthIdRelationId, InvalidOid, PASSWORDS_LOCK, ExclusiveLock);
}

void
node_password_store(const char *conninfo, const char *password)
{
	NodePassword entry = {conninfo_get_user(conninfo), password, checksum_of(password_in_file(conninfo))};
	StringInfoData bytes;
	ListCell   *cell;
	int			fd;

	Assert(entry.role != NULL && password[0] != '\0');
	initStringInfo(&bytes);
	appendBinaryStringInfo(&bytes, VERSION, sizeof(VERSION));
	append_password(&bytes, &entry);
	node_passwords_lock();
	foreach(cell, read_passwords())
		if (strcmp(((NodePassword *) lfirst(cell))->role, entry.role) != 0)
			append_password(&bytes, lfirst(cell));
	pq_sendint32(&bytes, crc_of(bytes.data, bytes.len));

	/* The server's own mode for new files may allow group access.  file_replace() reports any failure. */
	if (MakePGDirectory(DIRECTORY) == 0)
		fsync_fname(".", true);
	(void) unlink(PATH ".tmp");
	if ((fd = OpenTransientFilePerm(PATH ".tmp", O_WRONLY | O_CREAT | O_EXCL, S_IRUSR | S_IWUSR)) >= 0)
		CloseTransientFile(fd);
	file_replace(PATH, PATH ".tmp", &bytes);

	/* A join goes on for long after this. */
	UnlockSharedObject(AuthIdRelationId, InvalidOid, PASSWORDS_LOCK, ExclusiveLock);
}
