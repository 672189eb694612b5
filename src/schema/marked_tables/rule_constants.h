/*
 * rule_constants.h
 *	  What the record of a statement on marked tables says about their functions and rules.
 *
 * It lists each function that the table calls after the statement, but did not call in that form before.  A
 * replica refuses the statement if its own differs.  A policy, trigger or new body also brings the functions
 * that a replica lacks.  A GRANT on functions lists those that the tables call.  The statement of
 * quorum.align_rules() has the table's whole definition, for its rules.
 *
 * Process: the client backend that runs the statement, and the apply workers that replay it.
 */
#ifndef QUORUM_RULE_CONSTANTS_H
#define QUORUM_RULE_CONSTANTS_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/* On the origin, before and after the statement.  relid is its first table. */
extern void rule_constants_begin(DdlStatement *statement, Oid relid);
extern void rule_constants_finish(DdlStatement *statement, Oid relid);

/* Gives the other nodes this node's rules of a marked table, as a part of the current transaction. */
extern void rule_constants_align(Oid relid);

/* On a replica, before and after the statement. */
extern void rule_constants_prepare(DdlStatement *statement);
extern void rule_constants_apply(const DdlStatement *statement, Oid relid);

#endif							/* QUORUM_RULE_CONSTANTS_H */
