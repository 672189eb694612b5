/*
 * type_oids.h
 *	  Gives types and enum labels the same OIDs on all nodes of a replicated database.
 *
 * Drivers look up the OIDs of types once per pool, and would misread values after a failover.  So DDL
 * records and the script of the database list the origin's OIDs, as statements that change nothing:
 *
 *		SELECT 'type OIDs', schema, name, type, array, multirange, its array, base type, label, OID, ...;
 *
 * An apply worker renumbers each type right after the statement that created it, also inside the script
 * of an extension.  If that is not possible the type keeps its local OID: no replicated value depends
 * on it.  Row types of tables always do, because the statement that creates them also stores
 * expressions.
 */
#ifndef QUORUM_TYPE_OIDS_H
#define QUORUM_TYPE_OIDS_H

#include "postgres.h"

#include "base/util/hook_call.h"
#include "schema/common/ddl_statement.h"
#include "transaction/remote/peer_query.h"

/* Origin: lists the types that the statement touched, or all. */
extern void type_oids_note(DdlStatement *statement);
extern char *type_oids_of_database(void);

/* Apply worker, before a statement or a script (RawStmt *).  In force until the next call. */
extern void type_oids_expect_record(const DdlRecord *record);
extern void type_oids_expect_script(const List *statements);

extern void type_oids_utility(UtilityCall *call);

/* Warns if the other node has different OIDs. */
extern void type_oids_compare(PeerConnection *peer, const char *node_name);

#endif							/* QUORUM_TYPE_OIDS_H */
