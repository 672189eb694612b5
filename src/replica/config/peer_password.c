/*
 * peer_password.c
 *	  Lets a node that has missed a change of the peer password take it from its own password file.
 *
 * The change is replicated over the links that it protects, so such a node refuses the links that would
 * bring it.  Its own links still work, but they must not carry the log back: whoever listens at a
 * member's address has not authenticated.  So the node gives its peer role the password that its
 * password file has for its own address, if
 *	 - a member reports that this node refuses its link,
 *	 - that member asks this node for a password, and accepts this one, and
 *	 - the file has changed, and the role's password has not, since the two last agreed.
 * The last condition keeps an outdated file from bringing back a password that was revoked.
 *
 * The worker also copies the role's password from that file into the data directory, so that the node
 * survives the loss of its home directory.  Release 1.5 kept it only in the file, and quorumctl does.
 * The file stays as it is, because its lines may also serve other programs.
 *
 * Process: check worker.  Must never take a password from the network, or give one to a role that has
 * none.  Locks: SHARE ROW EXCLUSIVE on pg_authid, for the change.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "catalog/pg_authid.h"
#include "libpq/crypt.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/node/node_passwords.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/file_bytes.h"
#include "base/util/wait.h"
#include "base/util/worker_step.h"
#include "ipc/status/known_nodes.h"
#include "replica/config/peer_password.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/link_trial.h"
#include "transaction/sessions/writer.h"

/* Holds the CRC32C of the role's stored password, as of the last time that the password file agreed. */
#define AGREED_PATH QUORUM_DIRECTORY "/agreed_password"

#define TRIAL_INTERVAL_MS 4000
#define AGREEMENT_INTERVAL_MS 60000

/* NULL if there is no such role, or it has no password. */
static char *
stored_password(const char *role)
{
	HeapTuple	row = SearchSysCacheCopy1(AUTHNAME, CStringGetDatum(role));
	bool		is_null = true;
	Datum		value = row != NULL ? SysCacheGetAttr(AUTHNAME, row, Anum_pg_authid_rolpassword, &is_null) : 0;

	return is_null ? NULL : TextDatumGetCString(value);
}

static bool
agrees(const char *role, const char *stored, const char *password)
{
	const char *detail;

	return plain_crypt_verify(role, stored, password, &detail) == STATUS_OK;
}

static void
record_agreement(const char *stored)
{
	uint8		checksum[4];
	StringInfoData content = {.data = (char *) checksum, .len = sizeof(checksum)};

	put_uint32(checksum, crc_of(stored, strlen(stored)));
	file_replace(AGREED_PATH, AGREED_PATH ".tmp", &content);
}

/* Also true without a record: nothing then shows that the file is the newer of the two. */
static bool
has_changed_since_agreement(const char *stored)
{
	StringInfoData content;

	return !file_read(AGREED_PATH, 4, &content) || content.len != 4 ||
		get_uint32((uint8 *) content.data) != crc_of(stored, strlen(stored));
}

static bool
is_refused_here(const MemberState *member)
{
	KnownNode	node;

	if (!known_nodes_find(member->node_id, &node) || !known_node_is_fresh(&node))
		return false;
	for (int i = 0; i < node.report.link_count; i++)
		if (node.report.links[i].node_id == shmem_node_id())
			return node.report.links[i].state == LINK_REFUSED;
	return false;
}

static bool
accepts(const MemberState *member, const char *role, const char *password)
{
	char	   *its_role = conninfo_get_user(member->conninfo);
	LinkTrial	trial;

	if (its_role == NULL || strcmp(its_role, role) != 0)
		return false;
	trial = link_try(member->conninfo, member->node_name);
	return trial.password != NULL && strcmp(trial.password, password) == 0;
}

/* Not by ALTER ROLE: an error would write the statement to the server log. */
static bool
replace_password(const char *role, const char *stored, const char *password)
{
	int			column = Anum_pg_authid_rolpassword;
	Datum		value = CStringGetTextDatum(encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256, role, password));
	bool		is_null = false;
	Relation	roles = table_open(AuthIdRelationId, ShareRowExclusiveLock);
	char	   *current = stored_password(role);
	bool		is_unchanged = current != NULL && strcmp(current, stored) == 0;

	if (is_unchanged)
	{
		HeapTuple	row = SearchSysCacheCopy1(AUTHNAME, CStringGetDatum(role));

		(void) set_config_option("quorum.ddl", "local", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL,
								 true, 0, false);
		row = heap_modify_tuple_by_cols(row, RelationGetDescr(roles), 1, &column, &value, &is_null);
		CatalogTupleUpdate(roles, &row->t_self, row);
	}
	table_close(roles, NoLock);
	return is_unchanged;
}

/*
 * quorumctl manages the password files of a whole server in single-primary mode, where "quorumctl allow"
 * decides which addresses get the password.  A cluster's first node and a joining one cannot tell yet.
 */
static bool
keeps_own_password(const NodeStatus *status)
{
	return node_password_exists(NULL) || (status->member_count > 1 && status->has_quorum &&
		(writer_is_multi_primary() || !(shmem_is_witness() || database_is_replicated())));
}

static void
keep_in_data_directory(const MemberState *self, const char *role)
{
	static uint32 last_tried = 0;
	char	   *password = password_in_file(self->conninfo);
	char	   *stored;
	char	   *pair;

	if (password[0] == '\0' || node_password_for(self->conninfo, NULL) != NULL)
		return;

	/* With the lock, a password that an administrator stores meanwhile is not overwritten. */
	node_passwords_lock();
	stored = stored_password(role);
	if (stored == NULL)
		return;

	/* Checking a password is slow on purpose, so a wrong one is not checked again and again. */
	pair = psprintf("%s %s", stored, password);
	if (crc_of(pair, strlen(pair)) == last_tried)
		return;
	if (agrees(role, stored, password))
		node_password_store(self->conninfo, password);
	else
		last_tried = crc_of(pair, strlen(pair));
}

/* Returns the name of the member that has confirmed the new password, or NULL if nothing changed. */
static const char *
follow_file(const NodeStatus *status, const MemberState *self, const char *role)
{
	static Deadline next_agreement = 0;
	static Deadline next_trial = 0;
	char	   *stored = stored_password(role);

	if (stored == NULL)
		return NULL;
	if (has_changed_since_agreement(stored))
	{
		if (interval_is_due(&next_agreement, AGREEMENT_INTERVAL_MS) &&
			agrees(role, stored, password_in_file(self->conninfo)))
			record_agreement(stored);
		return NULL;
	}
	if (!interval_is_due(&next_trial, TRIAL_INTERVAL_MS))
		return NULL;
	for (int i = 0; i < status->member_count; i++)
	{
		const MemberState *member = &status->members[i];
		char	   *password;

		if (member == self || !is_refused_here(member))
			continue;
		password = password_in_file(self->conninfo);
		if (password[0] == '\0' || agrees(role, stored, password))
			return NULL;
		if (accepts(member, role, password))
			return replace_password(role, stored, password) ? member->node_name : NULL;
	}
	return NULL;
}

bool
peer_password_may_be_outdated(void)
{
	static Deadline due = 0;
	NodeStatus *status;
	bool		is_refused = false;

	if (!interval_is_due(&due, TRIAL_INTERVAL_MS))
		return false;
	status = palloc(sizeof(NodeStatus));
	shmem_get_status(status);
	for (int i = 0; i < status->member_count; i++)
		is_refused |= is_refused_here(&status->members[i]);
	pfree(status);
	return is_refused;
}

void
peer_password_look(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	const MemberState *self;
	const char *role;
	const char *confirmed_by;

	shmem_get_status(status);
	self = status_member(status, shmem_node_id());
	if (self == NULL || pg_atomic_read_u32(&QuorumShmem->removed) != 0 ||
		(role = conninfo_get_user(self->conninfo)) == NULL)
		return;
	worker_begin_transaction();
	confirmed_by = follow_file(status, self, role);
	if (keeps_own_password(status))
		keep_in_data_directory(self, role);
	worker_commit_transaction();
	if (confirmed_by != NULL)
		ereport(LOG,
				(errmsg("changed the password of role \"%s\" to the one in the password file", role),
				 errdetail("Node \"%s\" accepts that password, and this node refused its link.",
						   confirmed_by)));
}
