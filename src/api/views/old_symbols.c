/*
 * old_symbols.c
 *	  The C functions that the catalogs and scripts of earlier releases name.  pg_upgrade and ALTER
 *	  EXTENSION UPDATE fail without them, and the script for 1.2 selects from quorum.status.
 *
 * A call returns as many columns as its declaration has.  So a new column needs no new symbol, and
 * this list does not grow.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"

#define ALIAS(old, new) \
	extern Datum new(PG_FUNCTION_ARGS); \
	PG_FUNCTION_INFO_V1(old); \
	Datum old(PG_FUNCTION_ARGS) { return new(fcinfo); } \
	extern int no_such_variable

ALIAS(quorum_node_status, quorum_node_status_1_5);
ALIAS(quorum_node_status_1_1, quorum_node_status_1_5);
ALIAS(quorum_node_status_1_2, quorum_node_status_1_5);
ALIAS(quorum_node_members, quorum_node_members_1_5);
ALIAS(quorum_node_members_1_1, quorum_node_members_1_5);
ALIAS(quorum_node_members_1_2, quorum_node_members_1_5);
ALIAS(quorum_node_counters, quorum_node_counters_1_5);
ALIAS(quorum_node_counters_1_1, quorum_node_counters_1_5);
ALIAS(quorum_node_counters_1_2, quorum_node_counters_1_5);

PG_FUNCTION_INFO_V1(quorum_token_samples);

/* Only nodes of release 1.0 called it. */
Datum
quorum_token_samples(PG_FUNCTION_ARGS)
{
	InitMaterializedSRF(fcinfo, 0);
	return (Datum) 0;
}
