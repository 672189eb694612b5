/*
 * shown_keys.h
 *	  Of which tables may this session's client be told the keys?  Process: client backend.
 */
#ifndef QUORUM_SHOWN_KEYS_H
#define QUORUM_SHOWN_KEYS_H

#include "postgres.h"

/* The current transaction uses this replicated table; call it while the catalogs may be read. */
extern void shown_keys_note_table(Oid relid);

/* May the client see keys of the table?  Reads no catalog.  False for one that was not noted. */
extern bool shown_keys_may_show(Oid relid);

extern void shown_keys_forget(void);	/* end of transaction */

#endif							/* QUORUM_SHOWN_KEYS_H */
