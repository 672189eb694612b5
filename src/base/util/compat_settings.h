/*
 * compat_settings.h
 *	  The part of compat.h that concerns the definitions of settings.
 */
#ifndef QUORUM_COMPAT_SETTINGS_H
#define QUORUM_COMPAT_SETTINGS_H

#include "postgres.h"

#include "miscadmin.h"
#include "utils/guc_tables.h"

/*
 * The part of a struct config_generic that depends on its type, which is bool, int, real, string or
 * enum.  Before 19 that part encloses the generic one, so a cast would compile with every version.
 */
#if PG_VERSION_NUM < 190000
#define TYPED_SETTING(type, setting) ((struct config_##type *) (setting))
#else
#define TYPED_SETTING(type, setting) (&(setting)->_##type)
#endif

/* log_min_messages for this kind of process. */
#if PG_VERSION_NUM < 190000
#define OWN_LOG_MIN_MESSAGES log_min_messages
#else
#define OWN_LOG_MIN_MESSAGES (log_min_messages[MyBackendType])
#endif

/*
 * Before 19, the lock table grows into spare shared memory.  From 19 on it has a fixed size, and
 * max_locks_per_transaction must be twice as high for the same capacity, as its default is.
 */
#define LOCK_TABLE_IS_FIXED (PG_VERSION_NUM >= 190000)

/* Whether standard_conforming_strings can be turned off. */
#define HAS_NONSTANDARD_STRINGS (PG_VERSION_NUM < 190000)

extern struct config_generic **all_settings(int *count);

/* A built-in setting, which must exist. */
extern struct config_generic *find_builtin_setting(const char *name, enum config_type type);
extern struct config_bool *find_bool_setting(const char *name);

extern const char *enum_setting_label(struct config_generic *setting, int value);

#endif							/* QUORUM_COMPAT_SETTINGS_H */
