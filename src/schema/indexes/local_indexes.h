/*
 * local_indexes.h
 *	  Steps of hooks.c that keep a local index local when it is rebuilt, or copied to a partition.
 */
#ifndef QUORUM_LOCAL_INDEXES_H
#define QUORUM_LOCAL_INDEXES_H

#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaccess.h"

/* Must precede the steps that ask whether a new relation is local. */
extern void local_indexes_note_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id,
									  void *argument);
extern void local_indexes_xact(XactEvent event);

#endif							/* QUORUM_LOCAL_INDEXES_H */
