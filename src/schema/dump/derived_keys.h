/*
 * derived_keys.h
 *	  Keeps a script's constraints apart from the foreign keys that PostgreSQL derives for partitions.
 *
 * pg_dump prints only the keys that have no parent.  When they are restored, a derived key may take the name
 * of a later constraint, and a partition's own key may be turned into a derived one.  The derived keys get
 * the donor's names at the end of the script (script_details.h).
 *
 * Process: the worker that runs a script.
 */
#ifndef QUORUM_DERIVED_KEYS_H
#define QUORUM_DERIVED_KEYS_H

#include "postgres.h"

#include "nodes/nodes.h"

/* Before each statement.  Pass the result to the next function, after the statement and before any commit. */
extern Oid	derived_keys_before(Node *statement);
extern void derived_keys_after(Oid tree);

#endif							/* QUORUM_DERIVED_KEYS_H */
