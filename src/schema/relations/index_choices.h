/*
 * index_choices.h
 *	  Gives indexes the names and the parents on a replica that they got on the origin.
 *
 * PostgreSQL goes through the indexes of a table in the order of their OIDs.  That order differs between
 * nodes after a copy, a REINDEX or an ALTER COLUMN TYPE, and it decides two things:
 *	- which of the indexes of a new partition, or of a LIKE copy, is named t_n_idx and which t_n_idx1;
 *	- which of two matching indexes of a partition is attached to the parent's index.
 *
 * A generated name also has the names that the columns had when the source index was created.  On a node
 * that has copied the schema since, these are the present ones.
 *
 * Both functions also call those of indexes/origin_validity.h that follow the statement.
 */
#ifndef QUORUM_INDEX_CHOICES_H
#define QUORUM_INDEX_CHOICES_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/* On the origin, after the statement: describes in the record the indexes for which that can matter. */
extern void index_choices_note(DdlStatement *statement);

/* On a replica, after the statement: changes names and parents.  It creates and drops nothing. */
extern void index_choices_follow(DdlStatement *statement);

#endif							/* QUORUM_INDEX_CHOICES_H */
