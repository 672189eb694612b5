/*
 * shown_keys.h
 *	  Tracks the tables whose key values this session's client may see.  Runs in client backends.
 */
#ifndef QUORUM_SHOWN_KEYS_H
#define QUORUM_SHOWN_KEYS_H

#include "postgres.h"

/* Records that the transaction uses this replicated table.  Call while the catalogs can be read. */
extern void shown_keys_note_table(Oid relid);

/* May the client see keys of the table?  Reads no catalog.  False for one that was not noted. */
extern bool shown_keys_may_show(Oid relid);

extern void shown_keys_forget(void);	/* end of transaction */

#endif							/* QUORUM_SHOWN_KEYS_H */
