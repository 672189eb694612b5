/*
 * certified_keys.h
 *	  The keys that the current transaction will be certified by.  Process: client backend.
 */
#ifndef QUORUM_CERTIFIED_KEYS_H
#define QUORUM_CERTIFIED_KEYS_H

#include "postgres.h"

#include "access/xact.h"
#include "lib/stringinfo.h"
#include "storage/itemptr.h"

#include "log/entries/certifier.h"

/* Keys of one index whose hashes only nodes with the same version of a collation have in common. */
typedef struct VersionedKeys
{
	uint64		hash;			/* with the table's number, what all of them have in common */
	uint16		version;		/* of the collation, here: a hash of its name */
} VersionedKeys;

typedef struct CertifiedKey
{
	uint64		hash;
	uint64		base;
	CertifierMode mode;
	const VersionedKeys *versioned; /* NULL: what is equal to this key is so by every version of a library */
	int			nest_level;		/* of the subtransaction that holds the lock; a savepoint that is rolled back takes it back */
	uint32		place;			/* in the order in which they were taken */
	/* for messages */
	uint64		table_id;
	Oid			relid;			/* InvalidOid: a key of no table */
	Oid			index;			/* InvalidOid: the table as a whole */
	ItemPointerData tid;		/* of a row that has the key, invalid: none */
} CertifiedKey;

/* A lock that is held from now on.  `row` NULL: none. */
extern void certified_keys_add_lock(uint64 hash, CertifierMode mode, uint64 table_id, Oid relid, Oid index, ItemPointer row);

/* The same for a hash that depends on the version of a collation; `versioned` lasts as long as the transaction. */
extern void certified_keys_add_versioned_lock(uint64 hash, CertifierMode mode, uint64 table_id, Oid relid, Oid index, ItemPointer row,
											  const VersionedKeys *versioned);

/* A key of this table has an extension's type, which release 1.5 hashes in another way. */
extern void certified_keys_note_extension_key(uint64 table_id);

/* What was added last is no lock yet: nothing behind that index is known to have been seen. */
extern void certified_keys_lower_base(uint64 base);

/* A row that is not locked here, though another entry must not change it in a way that conflicts: what was seen of it is as of that base. */
extern void certified_keys_add_unlocked(uint64 hash, CertifierMode mode, uint64 base, uint64 table_id, Oid relid, Oid index);

/* A row was locked in a table whose rows have no key: that stands for all of them. */
extern void certified_keys_add_table_lock(uint64 hash, CertifierMode mode, uint64 table_id, Oid relid);

/* SERIALIZABLE: what was read, of a row or key (hash), or of a table. */
extern void certified_keys_add_read(uint64 hash, uint64 table_id, Oid relid, Oid index);
extern void certified_keys_add_table_read(uint64 table_id, Oid relid);

/* At any isolation level: the write set can be applied only if this table is as it was at that index. */
extern void certified_keys_add_input_read(uint64 table_id, Oid relid, uint64 base);

extern bool certified_keys_have_reads(void);
extern void certified_keys_forget_reads(void);	/* they need no certification */

/* A key of no table, of the commit that is being prepared: the office (certifier.h). */
extern void certified_keys_add_epoch(uint64 hash, CertifierMode mode, uint64 base);

/*
 * The hash that the log has for a key of this database.  Copies of one template have the same table
 * ids and rows, so the database's tag is mixed in.
 */
extern uint64 certified_key_in_log(uint64 hash);

/* The transaction changes the schema: of two nodes that do so at once the second in the log is rejected. */
#define SCHEMA_KEY UINT64CONST(0x736368656D613031)	/* of no table, too */
extern void certified_keys_note_schema_change(void);

/* See name_changes.c.  The first is called before a name is encoded. */
extern void certified_keys_note_name(bool of_role);
extern void certified_keys_note_name_change(void);
extern void certified_keys_note_role_change(void);	/* in addition, if the object is a role */

/* The transaction may hold a lock of this replicated table, or of any of them. */
extern void certified_keys_note_table(Oid relid);
extern void certified_keys_note_all_tables(void);

/* Appends all keys to a write set; returns how many, and the base of them all, which is not above highest_base. */
extern uint32 certified_keys_encode(StringInfo payload, uint64 highest_base, uint64 *base);

/* They will hardly need more in an entry. */
extern Size certified_keys_most_bytes(void);

/* Is a table as a whole among those that were encoded last?  It may stand for rows that are not listed. */
extern bool certified_keys_have_whole_table(void);

/* A key by its number in what was encoded last; NULL: there is none. */
extern const CertifiedKey *certified_keys_get(uint32 number);

extern void certified_keys_reset(void);	/* end of transaction; the memory goes with it */

/* Called by hooks.c at the events of each transaction. */
extern void certified_keys_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_CERTIFIED_KEYS_H */
