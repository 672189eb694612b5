/*
 * libraries.h
 *	  Tells whether the server could load a library, without loading it.
 *
 * Process: any.
 */
#ifndef QUORUM_LIBRARIES_H
#define QUORUM_LIBRARIES_H

#include "postgres.h"

/* The name is written as in LOAD or CREATE FUNCTION. */
extern bool library_exists(const char *name);

/* Why a slot cannot use that output plugin on this server, palloc'd; NULL if it can. */
extern char *output_plugin_problem(const char *plugin);

#endif							/* QUORUM_LIBRARIES_H */
