/*
 * ddl_session.h
 *	  What a statement's meaning depends on beyond its text: the session's role, settings and time.
 */
#ifndef QUORUM_DDL_SESSION_H
#define QUORUM_DDL_SESSION_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/* The OIDs of the schemas that the session searches, without its temporary one. */
extern List *ddl_session_search_path(void);

/* On the origin, before the statement runs, because code in it may change all of these. */
extern void ddl_session_note(DdlRecord *record);

/* On the origin, after the statement: records the values that SET ... FROM CURRENT has read. */
extern void ddl_session_note_current(DdlStatement *statement);

/* On a replica: puts those values into the parsed statement. */
extern void ddl_session_adapt_current(DdlStatement *statement);

/*
 * On a replica: takes on the origin's settings until the caller's nest level (NewGUCNestLevel) ends, and
 * its times until the transaction ends.  Custom settings are set as `role`.  Pass InvalidOid to leave
 * them out, if the statement is only to be parsed or its names looked up.
 */
extern void ddl_session_assume(const DdlRecord *record, Oid role);

/* The same for maintenance_work_mem alone. */
extern void ddl_session_assume_memory(const DdlRecord *record);

/* Then, if another role looks up the names: replaces "$user" in search_path with the origin's role. */
extern void ddl_session_name_user(const DdlRecord *record);

#endif							/* QUORUM_DDL_SESSION_H */
