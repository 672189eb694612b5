/*
 * ddl_fit.h
 *	  Changes in a parsed statement of another node before it runs here.  Process: apply worker.
 */
#ifndef QUORUM_DDL_FIT_H
#define QUORUM_DDL_FIT_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "schema/common/ddl_record.h"

/* False: nothing is left of it, since it is for roles that are not here. */
extern bool ddl_fit(Node *statement, const DdlRecord *record);

#endif							/* QUORUM_DDL_FIT_H */
