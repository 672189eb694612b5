/*
 * security_labels.h
 *	  Lets another node replay SECURITY LABEL, whichever label providers its apply worker has loaded.
 *
 * A provider may be loaded in client sessions only, and a statement may leave out its name if the
 * session has no other.  So the origin sends the name, and a node without that provider relies on
 * the origin's check of the label.
 */
#ifndef QUORUM_SECURITY_LABELS_H
#define QUORUM_SECURITY_LABELS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "schema/common/ddl_record.h"

/* Origin, before and after any statement.  The second takes the result of the first. */
extern List *security_labels_before(Node *statement);
extern void security_labels_note(Node *statement, const List *before, DdlRecord *record);

/* Apply worker.  Returns false if the statement changed nothing on the origin. */
extern bool security_labels_fit(SecLabelStmt *statement, const DdlRecord *record);

/* Apply worker: lets a statement that names its provider run, even if that is not loaded. */
extern void security_labels_allow(const SecLabelStmt *statement);

/* Is it a SECURITY LABEL for one of pg_quorum's providers? */
extern bool security_label_is_ours(const Node *statement);

#endif							/* QUORUM_SECURITY_LABELS_H */
