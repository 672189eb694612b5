/*
 * cascade.h
 *	  Keeps CASCADE on a marked table from dropping what only another server has (P23).
 *
 * The record lists the local objects that the statement has dropped on its origin.  A replica runs the
 * statement, and fails if it has dropped another one.  During confirmation that refuses the transaction.
 * After the commit the node waits, as for any local object that blocks a change (tables/definitions/table_dependents.h).
 *
 * Process: client backends and apply workers.
 */
#ifndef QUORUM_CASCADE_H
#define QUORUM_CASCADE_H

#include "postgres.h"

#include "catalog/objectaccess.h"

#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_record.h"

/* From the object access hook, just before the object is deleted. */
extern void cascade_note_drop(Oid class_id, Oid object_id, int sub_id, const ObjectAccessDrop *drop);

/* After a statement with CASCADE: the first on its origin, the second on a replica. */
extern void cascade_describe(DdlRecord *record, const DdlEffects *effects);
extern void cascade_check(const DdlRecord *record, const DdlEffects *effects);

#endif							/* QUORUM_CASCADE_H */
