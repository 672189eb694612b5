/*
 * stored_config.h
 *	  The settings and login rules that the cluster stores in quorum.config_item.
 *
 * The table is replicated from its first use.  A row is never deleted: a removal sets its value to
 * NULL, so that a node that was down learns of it, and an empty table changes no file.  Rows come
 * from the log, so each node checks them again before it writes them.  They give control of the node,
 * and so count only while the whole database is replicated: then the members have that anyway.
 *
 * Process: client backends and the check worker, inside a transaction unless noted.
 */
#ifndef QUORUM_STORED_CONFIG_H
#define QUORUM_STORED_CONFIG_H

#include "postgres.h"

#include "nodes/pg_list.h"

#define CONFIG_SETTING "setting"
#define CONFIG_LOGIN_RULE "login rule"

typedef struct ConfigItem
{
	const char *name;
	const char *value;			/* NULL: removed */
	const char *change_id;		/* a random number, in decimal */
} ConfigItem;

/* ---- config_files.c ---- */

/* The last of these ConfigItems that is for that setting, or NULL. */
extern const ConfigItem *config_item_find(List *settings, const char *name);

/* Raises an error unless a superuser owns the table.  Its owner can read it, and add triggers. */
extern void stored_config_check_owner(void);

/* This node's ConfigItems of one kind, in the order of their names. */
extern List *stored_config_read(const char *kind);

/* The stored settings that this node has yet to write to its file. */
extern List *stored_config_unwritten(void);

/* For the check worker, outside a transaction.  Returns the milliseconds until it is due again. */
extern long stored_config_apply(void);

/* Has a change committed since stored_config_apply() last looked?  Cheap. */
extern bool stored_config_has_changed(void);

/* ---- check_setting.c ---- */

/* Raises an error unless this node could take the value from the cluster.  A NULL value is a reset. */
extern void check_stored_setting(const ConfigItem *change);

/* Could a configuration file hold this change, and does the setting belong to the cluster? */
extern bool setting_can_be_stored(const ConfigItem *change);

/*
 * Would the node still start and work if that change followed the earlier ones, which are not in its
 * files yet?  If not, reports why at elevel.  The change must have passed check_stored_setting().
 */
extern bool check_next_start(ConfigItem *change, List *earlier, int elevel);

/* Does this value of shared_preload_libraries load pg_quorum? */
extern bool lists_this_library(const char *value);

/* ---- login_rules.c ---- */

/*
 * Raises an error unless pg_hba.conf would parse after this change, and still admit the peers and the
 * local superuser.  Warns if another line would defeat the change.
 */
extern void login_rules_check(ConfigItem *change);

/* Raises the same errors for a file that is to replace pg_hba.conf. */
extern void login_rules_check_file(const char *path);

/* Names the first of these written rules that an earlier line hides, or returns NULL. */
extern char *login_rules_find_hidden(List *rules);

/* Does pg_hba.conf have a block with the rules of another cluster? */
extern bool login_rules_are_foreign(void);

/* Was pg_hba.conf modified a moment ago, so that it may be incomplete?  Needs no transaction. */
extern bool login_rules_are_being_edited(void);

/* Checks them and writes them to pg_hba.conf.  Returns false if the file has them already. */
extern bool login_rules_write(List *rules);

#endif							/* QUORUM_STORED_CONFIG_H */
