/*
 * config_check.h
 *	  Checks this node's configuration files and packages; see config_check.c.
 */
#ifndef QUORUM_CONFIG_CHECK_H
#define QUORUM_CONFIG_CHECK_H

#include "postgres.h"

/* Call outside a transaction.  Returns the milliseconds until it is due again; raises no error. */
extern long config_check_run(void);

/* The part that concerns this database, for a visitor (findings.h).  Call in a transaction. */
extern void config_check_packages(void);

/* Makes the check due at once. */
extern void config_check_note_reload(void);

#endif							/* QUORUM_CONFIG_CHECK_H */
