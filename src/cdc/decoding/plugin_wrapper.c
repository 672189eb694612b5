/*
 * plugin_wrapper.c
 *	  Puts this library between logical decoding and the output plugin, in replicated databases.
 *
 * Consumers ask for a plugin by name, and the server has no hook around plugins.  So the directory
 * pg_quorum_plugins has a link to this library for each well-known plugin, and a session that is
 * about to decode puts that directory first in its dynamic_library_path.  The server then calls our
 * _PG_output_plugin_init(), which loads the real plugin from the rest of the path and replaces some
 * of its callbacks.  If a link or the directory is missing, the server finds the real plugin.
 *
 * Must never load a library other than the one that the slot names, because the server has checked
 * only that name against output_plugin_libraries.
 *
 * Process: walsenders, and backends that call the SQL functions for slots.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"

#include "base/catalog/instance.h"
#include "base/node/shmem.h"
#include "cdc/decoding/cluster_stream.h"
#include "cdc/decoding/diversion.h"
#include "cdc/decoding/local_stream.h"
#include "cdc/decoding/plugin_wrapper.h"
#include "cdc/decoding/slot_creation.h"
#include "cdc/slots/slot_catalog.h"
#include "log/markers/markers.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/peer_query.h"

#define PATH_PREFIX "$libdir/" PLUGIN_LINK_DIRECTORY ":"

#if PG_VERSION_NUM < 160000
extern PGDLLEXPORT void _PG_output_plugin_init(OutputPluginCallbacks *callbacks);
#endif

/* ---- the search path ---- */

static bool
path_has_links(void)
{
	return strncmp(Dynamic_library_path, PATH_PREFIX, strlen(PATH_PREFIX)) == 0;
}

static void
put_links_in_path(GucSource source, GucAction action)
{
	if (!path_has_links())
		(void) set_config_option("dynamic_library_path",
								 psprintf(PATH_PREFIX "%s", Dynamic_library_path),
								 PGC_SUSET, source, action, true, ERROR, false);
}

void
plugin_wrapper_enable(void)
{
	/* With this source, the value survives RESET ALL and a reload. */
	put_links_in_path(PGC_S_OVERRIDE, GUC_ACTION_SET);
}

pg_attribute_hot void
plugin_wrapper_note_function(Oid function)
{
	switch (function)
	{
		case F_PG_CREATE_LOGICAL_REPLICATION_SLOT:
		case F_PG_LOGICAL_SLOT_GET_CHANGES:
		case F_PG_LOGICAL_SLOT_GET_BINARY_CHANGES:
		case F_PG_LOGICAL_SLOT_PEEK_CHANGES:
		case F_PG_LOGICAL_SLOT_PEEK_BINARY_CHANGES:
			if (in_quorum_database())
				put_links_in_path(PGC_S_SESSION, GUC_ACTION_LOCAL);
			break;
		default:
			break;
	}
}

bool
plugin_wrapper_is_installed(const char *plugin)
{
	char		link[MAXPGPATH];

	snprintf(link, sizeof(link), "%s/" PLUGIN_LINK_DIRECTORY "/%s" DLSUFFIX, pkglib_path, plugin);
	return access(link, R_OK) == 0;
}

/* ---- loading the plugin ---- */

/* Finds what the server would have found without the links, with the same errors. */
static LogicalOutputPluginInit
load_plugin(const char *name)
{
	char	   *path = Dynamic_library_path;
	volatile LogicalOutputPluginInit init = NULL;

	PG_TRY();
	{
		Dynamic_library_path = path + strlen(PATH_PREFIX);
		init = (LogicalOutputPluginInit) load_external_function(name, "_PG_output_plugin_init",
																true, NULL);
	}
	PG_FINALLY();
	{
		Dynamic_library_path = path;
	}
	PG_END_TRY();
	return init;
}

/*
 * A walsender has no transaction here.  It could not use one later either, when it has excluded
 * itself from the horizon of vacuum.
 */
static SlotListing
look_up_slot(const char *name)
{
	MemoryContext caller = CurrentMemoryContext;
	SlotListing listing;

	if (IsTransactionState())
		return slot_lookup(name);
	StartTransactionCommand();
	listing = slot_lookup(name);
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	return listing;
}

/* The slots of all databases are listed in the home database, which takes another session to read. */
static SlotListing
look_up_slot_at_home(const char *name)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	SlotListing listing = {0};
	const MemberState *self;
	PeerConnection *home;
	PeerResult *result;

	shmem_get_status(status);
	self = status_member(status, shmem_node_id());
	if (self == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("cannot read replication slot \"%s\" on a server that is not a running member "
						"of the cluster", name),
				 errhint("Retry.")));
	home = peer_connect_to(self->conninfo, NULL, NULL, "this node", NULL);
	result = peer_query(home, "SELECT coalesce(min(node_name), '') FROM quorum.slots"
						" WHERE slot_name = $1 AND kind = 'local' AND node_name <> $2",
						2, (const char *[]) {name, self->node_name});
	strlcpy(listing.other_node, result->rows[0][0], sizeof(listing.other_node));
	peer_close(home);
	return listing;
}

/*
 * The slot may have been dropped and created again on another node, for a new initial copy.  If this
 * node's copy is still that of the old slot, its position would repeat what the initial copy has.
 */
static uint64
confirmed_index_of(const char *name)
{
	SlotListing listing;

	diversion_await_cluster();
	listing = look_up_slot(name);
	if (listing.is_lost)
		slot_report_lost(name);
	if (!listing.is_cluster_slot && MyReplicationSlot->data.persistency == RS_PERSISTENT)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("replication slot \"%s\" does not exist", name),
				 errdetail("The cluster has no slot of this name, and this node is about to drop its copy."),
				 errhint("Create the slot, and take a new initial copy.")));
	return listing.confirmed_index;
}

static void
wrap_stream(OutputPluginCallbacks *callbacks)
{
	const char *name = NameStr(MyReplicationSlot->data.name);
	SlotListing listing = {0};
	bool		is_cluster_slot;

	if (strcmp(name, ANCHOR_SLOT_NAME) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_RESERVED_NAME),
				 errmsg("cannot read replication slot \"%s\"", name),
				 errdetail("It retains the WAL for all cluster slots of this node."),
				 errhint("Create a slot of your own.")));

	/* The slots of a physical standby are its own, whatever its primary's tables list. */
	if (!RecoveryInProgress() && own_database_tag() == 0)
		listing = look_up_slot(name);
	else if (!RecoveryInProgress() && !IsTransactionState())
		listing = look_up_slot_at_home(name);

	/* In old minor releases, a consumer's feedback can move a slot back to a real LSN. */
	is_cluster_slot = listing.is_cluster_slot || lsn_is_position(MyReplicationSlot->data.confirmed_flush);
	if (!is_cluster_slot)
	{
		local_stream_wrap(callbacks, listing.other_node);
		return;
	}

	/* START_REPLICATION runs outside of transactions. */
	if (IsTransactionState())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot read cluster slot \"%s\" with an SQL function", name),
				 errdetail("These functions confirm LSNs of this node, not cluster positions."),
				 errhint("Use the replication protocol, as pg_recvlogical does, or create the slot "
						 "with quorum.local_slot on.")));
	cluster_stream_wrap(callbacks, confirmed_index_of(name));
}

static void
wrap_plugin(OutputPluginCallbacks *callbacks)
{
	static bool is_loading = false;
	const char *name = NameStr(MyReplicationSlot->data.plugin);

	/* The slot names this library itself, or the configured path leads to the links too. */
	if (is_loading || !path_has_links())
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("library \"%s\" is not an output plugin", name),
				 errdetail("The name leads to the library of pg_quorum."),
				 errhint("Use a plugin such as pgoutput, and do not list the directory \"%s\" in "
						 "dynamic_library_path.", PLUGIN_LINK_DIRECTORY)));
	is_loading = true;
	PG_TRY();
	{
		load_plugin(name) (callbacks);
	}
	PG_FINALLY();
	{
		is_loading = false;
	}
	PG_END_TRY();

	/* The server refuses such a plugin, unless our callbacks hide the omission. */
	if (callbacks->begin_cb == NULL || callbacks->change_cb == NULL || callbacks->commit_cb == NULL)
		return;
	if (XLogRecPtrIsInvalid(MyReplicationSlot->data.confirmed_flush))
		slot_creation_wrap(callbacks);
	else
		wrap_stream(callbacks);
}

/*
 * Between the installation of a new package and the restart, the links lead to another file than
 * the one that the server has preloaded.  That second copy has no state, and only passes the call on.
 */
static LogicalOutputPluginInit *
preloaded_wrapper(void)
{
	return (LogicalOutputPluginInit *) find_rendezvous_variable("pg_quorum plugin wrapper");
}

void
plugin_wrapper_init(void)
{
	*preloaded_wrapper() = wrap_plugin;
}

bool
plugin_wrapper_is_second_copy(void)
{
	return MyReplicationSlot != NULL && *preloaded_wrapper() != NULL;
}

void
_PG_output_plugin_init(OutputPluginCallbacks *callbacks)
{
	/* It is NULL during pg_upgrade.  The server then reports that there are no callbacks. */
	if (*preloaded_wrapper() != NULL)
		(*preloaded_wrapper()) (callbacks);
}
