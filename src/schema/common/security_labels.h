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

#include "schema/common/ddl_statement.h"


/* Origin, before and after the statement. */
extern void security_labels_before(DdlStatement *statement);
extern void security_labels_note(DdlStatement *statement);

/* Apply worker.  Stops a statement that changed nothing on the origin. */
extern void security_labels_adapt(DdlStatement *statement);

/* Apply worker: lets a statement that names its provider run, even if that is not loaded. */
extern void security_labels_allow(const SecLabelStmt *statement);

/* Is it a SECURITY LABEL for one of pg_quorum's providers? */
extern bool security_label_is_ours(const Node *statement);

#endif							/* QUORUM_SECURITY_LABELS_H */
