/*
 * partition_keys.h
 *	  Refuses partition keys by which the nodes would assign a row to different partitions.
 */
#ifndef QUORUM_PARTITION_KEYS_H
#define QUORUM_PARTITION_KEYS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Raises 0A000 if one of these objects (ObjectAddress *) is a table with such a key. */
extern void partition_keys_check(const List *objects);

#endif							/* QUORUM_PARTITION_KEYS_H */
