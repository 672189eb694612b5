/*
 * home_only.c
 *	  The functions that work only in the home database; see the header.  Locks: none.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/namespace.h"
#include "utils/lsyscache.h"

#include "base/catalog/home_only.h"
#include "base/catalog/instance.h"
#include "base/node/config.h"

typedef struct HomeFunction
{
	const char *name;			/* in schema quorum */
	const char *feature;		/* for the message, if users do not call the function themselves */
} HomeFunction;

#define COORDINATION "locks, queues and settings"

static const HomeFunction home_functions[] = {
	/* Coordination services; the views call may_use_name(). */
	{"try_lock"}, {"lock"}, {"renew"}, {"unlock"}, {"require_lock"},
	{"send"}, {"receive"}, {"extend"}, {"done"}, {"set"}, {"get"},
	{"reserve_names"}, {"release_names"},
	{"use_name", COORDINATION}, {"use_services", COORDINATION}, {"may_use_name", COORDINATION},
	{"keep_sessions"}, {"sweep_services"}, {"sweep_tokens"},

	/* Cluster slots */
	{"node_slots", "quorum.slots"}, {"record_slots"}, {"drop_slot"}, {"advance_slot"},
	{"current_position"}, {"index_at_position"},

	/* Membership, and the state of the whole node */
	{"create_cluster"}, {"create_cluster_from_backup"}, {"force_new_cluster"},
	{"join_cluster"}, {"join_as_witness"}, {"leave_cluster"}, {"remove_node"}, {"alter_node"},
	{"rejoin_cluster"}, {"release_server"},
	{"promote_nodes"}, {"demote_node"}, {"transfer_leadership"}, {"set_writes"},
	{"hold_log"}, {"release_log"}, {"resync"}, {"skip_entry"},
	{"request_address"}, {"request_log_hold"}, {"request_membership"}, {"request_removal"},
	{"request_transfer"}, {"request_voters"}, {"request_witness"}, {"request_writes"},
	{"peer_stream"},
	{"set_server_setting"}, {"set_login_rule"}, {"check_config"}, {"request_config"},
};

static bool
is_elsewhere(void)
{
	return !in_home_database() && instance_is_replicated();
}

void
require_home_database(const char *feature)
{
	if (is_elsewhere())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s can be used only in database \"%s\"", feature, quorum_database),
				 errdetail("Coordination services, idempotency keys, cluster slots, and the membership and "
						   "configuration of the cluster belong to the database that quorum.database names."),
				 errhint("Connect to that database.")));
}

pg_attribute_hot void
home_only_note_function(Oid function)
{
	const char *name;

	if (function < FirstNormalObjectId || !is_elsewhere() ||
		get_func_namespace(function) != get_namespace_oid("quorum", true))
		return;
	name = get_func_name(function);
	for (int i = 0; i < lengthof(home_functions); i++)
		if (strcmp(home_functions[i].name, name) == 0)
			require_home_database(home_functions[i].feature != NULL ? home_functions[i].feature :
								  psprintf("quorum.%s()", name));
}
