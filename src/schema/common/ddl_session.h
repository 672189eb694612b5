/*
 * ddl_session.h
 *	  What a statement means beyond its text: the settings of the session that ran it, and its time.
 */
#ifndef QUORUM_DDL_SESSION_H
#define QUORUM_DDL_SESSION_H

#include "postgres.h"

#include "schema/common/ddl_record.h"

/* Process: the client backend, before the statement runs, since code in it may change all of this.  Fills in role, settings and times. */
extern void ddl_session_note(DdlRecord *record);

/* Process: the client backend, after the statement.  Notes the settings that it has read: by SET ... FROM CURRENT, or in a script. */
extern void ddl_session_note_current(Node *statement, DdlRecord *record);

/* Process: apply worker.  Puts those values into the parsed statement. */
extern void ddl_session_fit_current(Node *statement, const DdlRecord *record);

/* Process: apply worker.  Within a nest level of the caller (NewGUCNestLevel), whose end brings the worker's own settings back.  The times stay to the end of the transaction.
 * role: that the statement runs for here; InvalidOid: it is only read, and the application's own settings don't matter. */
extern void ddl_session_assume(const DdlRecord *record, Oid role);

/* Then, where somebody else looks up names for that role: "$user" in search_path is the role. */
extern void ddl_session_name_user(const DdlRecord *record);

#endif							/* QUORUM_DDL_SESSION_H */
