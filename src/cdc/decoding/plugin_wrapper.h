/*
 * plugin_wrapper.h
 *	  Puts this library between logical decoding and the output plugin, in quorum.database only.
 */
#ifndef QUORUM_PLUGIN_WRAPPER_H
#define QUORUM_PLUGIN_WRAPPER_H

#include "postgres.h"

/* In the server's directory of libraries; the Makefile creates it. */
#define PLUGIN_LINK_DIRECTORY "pg_quorum_plugins"

extern void plugin_wrapper_init(void);

/* For _PG_init(): has the server reached another file of this library through a plugin's link? */
extern bool plugin_wrapper_is_second_copy(void);

/* Does this server have a link for the plugin? */
extern bool plugin_wrapper_is_installed(const char *plugin);

/* For the rest of a walsender's session. */
extern void plugin_wrapper_enable(void);

/* When a function is about to be executed. */
extern void plugin_wrapper_note_function(Oid function);

#endif							/* QUORUM_PLUGIN_WRAPPER_H */
