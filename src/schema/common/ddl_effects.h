/*
 * ddl_effects.h
 *	  What a statement makes, alters and drops, as the server tells it while the statement runs.
 *
 * Process: the client backend that runs the statement, and each apply worker that runs it again.  Only the effect tells whether a statement is for all nodes: "DROP
 * TABLE t" is not if t is temporary.
 */
#ifndef QUORUM_DDL_EFFECTS_H
#define QUORUM_DDL_EFFECTS_H

#include "postgres.h"

#include "access/attnum.h"
#include "nodes/pg_list.h"

#define DDL_NOT_PLACED PG_UINT32_MAX

typedef struct DdlEffects
{
	struct DdlEffects *outer;	/* of the statement that this one runs in */
	MemoryContext context;
	uint32		(*place) (void);	/* NULL, or: where the write set is now */
	uint32		first_place;	/* where it was when the statement first had an effect */
	int			temporary;		/* objects of the session that were touched */
	int			local;			/* objects that are known to belong to this node alone */
	int			replicated;		/* objects that all nodes have */
	int			dropped;		/* of these */
	List	   *touched;		/* ObjectAddress *: of these, what was made or altered */
	List	   *touched_in_database;	/* ObjectAddress *: the same for objects without a schema */
	List	   *made;			/* ObjectAddress *: of these, what has an owner and was made */
	List	   *dropped_tables; /* Oid, of replicated schemas */
	List	   *dropped_schemas;	/* char * */
	List	   *dropped_remains;	/* char *, of index_remains.h */
	List	   *names;			/* char *: "+name" and "-name" of relations and constraints in replicated schemas */
	List	   *implied_names;	/* the same for constraints that differ between major versions; not in `names` */
	List	   *statistics;		/* char *: names of new statistics objects; not in `names` */
} DdlEffects;

/* Around the statement.  An error in between leaves nothing behind if end is called in PG_FINALLY. */
extern void ddl_effects_begin(DdlEffects *effects, uint32 (*place) (void));
extern void ddl_effects_end(const DdlEffects *effects);

/* The server tells nothing of some statements (GRANT, COMMENT, REFRESH …): then whoever knows it says what they are about. */
extern void ddl_effects_note(Oid class_id, Oid object_id);

/* An object that the running statement has created now has another OID. */
extern void ddl_effects_renumber(Oid class_id, Oid old_id, Oid new_id);

/* The names in the order of the alphabet, one a line; the same wherever the statement did the same. */
extern char *ddl_effects_text(const DdlEffects *effects);

/* Did the statement do here what ddl_effects_text() reported on its origin? */
extern bool ddl_effects_match(const DdlEffects *effects, const char *origin_text);

/* If the origin did not create this new relation, removes it from the names and returns true. */
extern bool ddl_effects_forget_extra(DdlEffects *effects, Oid relid, const char *origin_text);

/*
 * Does the constraint's existence or name depend on the major version?  NOT NULL is a constraint for
 * domains from PostgreSQL 17 on, and for tables from 18 on.  18 also has other names for the foreign
 * keys that it derives for partitions.
 */
extern bool constraint_is_implied(char type, Oid parent);

/* A column of an object's row in its catalog, also if this very command has just written it; false: there is no such row, or it is null. */
extern bool ddl_object_column(Oid class_id, Oid index_id, AttrNumber oid_column, Oid object_id, AttrNumber column, Datum *value);

/* The relation that it is, or that it belongs to; InvalidOid: none. */
extern Oid	ddl_relation_of(Oid class_id, Oid object_id);

/* The schema that it belongs to; InvalidOid: to none.  A trigger, default, rule or policy has that of its table. */
extern Oid	ddl_schema_of(Oid class_id, Oid object_id);

/* Also true of a schema that this command has just created. */
extern bool ddl_schema_is_temporary(Oid schema);

#endif							/* QUORUM_DDL_EFFECTS_H */
