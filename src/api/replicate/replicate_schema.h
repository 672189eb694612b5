/*
 * replicate_schema.h
 *	  quorum.replicate_database() for callers in C.
 */
#ifndef QUORUM_REPLICATE_SCHEMA_H
#define QUORUM_REPLICATE_SCHEMA_H

#include "postgres.h"

/* In a transaction that has not changed anything yet. */
extern void replicate_database(bool may_discard);

#endif							/* QUORUM_REPLICATE_SCHEMA_H */
