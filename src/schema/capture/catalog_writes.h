/*
 * catalog_writes.h
 *	  The ways in which the catalogs of a replicated database may be written.  Process: client backend.
 */
#ifndef QUORUM_CATALOG_WRITES_H
#define QUORUM_CATALOG_WRITES_H

#include "postgres.h"

#include "schema/common/ddl_effects.h"
#include "transaction/capture/checks/catalog_rows.h"

/*
 * After a DDL statement that is not replicated, while its bracket is open.  Reports the statement if
 * it wrote catalogs without touching a temporary or a local object.
 */
extern void catalog_writes_check_unreplicated(Node *statement, const DdlEffects *effects,
											  const CatalogBracket *bracket);

#endif							/* QUORUM_CATALOG_WRITES_H */
