/*
 * instance_limit.c
 *	  Refuses logical copies in a replicated instance; see the header.
 *
 * Process: the apply worker and client backends.  Locks: none.
 */
#include "postgres.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/util/compat.h"
#include "replica/resync/instance_limit.h"

/* Only a replicated instance has labels of this provider on its databases. */
static const char label_query[] =
	"SELECT FROM pg_catalog.pg_shseclabel WHERE provider = '" CLUSTER_LABEL_PROVIDER "'"
	" AND classoid = 'pg_catalog.pg_database'::pg_catalog.regclass";

pg_noreturn static void
refuse(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("a logical copy is not supported while the whole instance is replicated"),
			 errdetail("The copy would cover only one database."),
			 errhint("Call quorum.hold_log() on a member, take a base backup of it, and join that as a "
					 "new node.")));
}

void
refuse_copy_of_instance(void)
{
	if (instance_is_replicated())
		refuse();
}

void
refuse_copy_of_peer_instance(PeerConnection *peer)
{
	if (peer_query(peer, label_query, 0, NULL)->row_count > 0)
		refuse();
}
