/*
 * instance.h
 *	  Which databases of the server are replicated.
 *
 * The home database is quorum.database.  Every other replicated database has a tag, by which log
 * entries name it: a random number other than 0 that is the same on all nodes, unlike the OID.
 * Both facts are shared security labels of the databases, so they change with a transaction and
 * can be read from any database.  Only this module reads and writes those labels:
 *
 *	 instance		   on the home database: quorum.replicate_instance() has been called
 *	 tag N			   the database existed before it was replicated
 *	 tag N created	   it was created in the cluster
 *	 tag N dropped	   it is dropped in the cluster, and this node has yet to remove it
 *
 * Process: any with a database connection, inside a transaction, unless stated otherwise.
 */
#ifndef QUORUM_INSTANCE_H
#define QUORUM_INSTANCE_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/pg_list.h"

#include "base/util/shared_area.h"

typedef struct TaggedDatabase
{
	Oid			oid;
	NameData	name;
	uint32		tag;
	bool		is_created;		/* in the cluster; false once it is dropped */
	bool		is_dropped;
} TaggedDatabase;

/*
 * These are cached, and notice a new label when the session accepts invalidations.  Outside of a
 * transaction, and while one ends, they repeat their last answer.
 */
extern bool in_home_database(void);
extern bool in_quorum_database(void);	/* the home database or a tagged one */
extern uint32 own_database_tag(void);	/* 0 unless this database is tagged */

/*
 * Any process.  Outside of a transaction the answer comes from shared memory, and is false until
 * the apply worker has called instance_publish().
 */
extern bool instance_is_replicated(void);
extern void instance_publish(void);

/* A palloc'd list of TaggedDatabase in the order of OIDs, which includes the dropped ones. */
extern List *tagged_databases(void);

/* These return a palloc'd result, or NULL. */
extern TaggedDatabase *tagged_database_by_tag(uint32 tag);
extern TaggedDatabase *tagged_database_by_oid(Oid database);

/* A random tag that no database has. */
extern uint32 instance_new_tag(void);

/* These set labels on this node only. */
extern void instance_set_replicated(bool is_replicated);
extern void database_set_tag(Oid database, uint32 tag, bool is_created);	/* 0 removes the label */
extern void database_set_dropped(Oid database);

/* For SECURITY LABEL ON DATABASE, which is about to set this label.  Raises an error if it may not. */
extern void instance_check_label(Oid database, const char *label);

extern void instance_xact(XactEvent event);

extern const SharedArea instance_area;

#endif							/* QUORUM_INSTANCE_H */
