/*
 * extension_version.h
 *	  How this database's version of the extension relates to the library.
 *
 * The library serves the catalogs of two releases: its own, and the previous one during a rolling
 * upgrade.  A node updates an older catalog at its start (schema/databases/database_extension.h).
 */
#ifndef QUORUM_EXTENSION_VERSION_H
#define QUORUM_EXTENSION_VERSION_H

#define PREVIOUS_RELEASE "1.5"

typedef enum ExtensionAge
{
	EXTENSION_ABSENT,
	EXTENSION_OUTDATED,			/* older than the previous release; it can only be updated */
	EXTENSION_PREVIOUS,
	EXTENSION_CURRENT
} ExtensionAge;

/* Scans pg_extension, so it needs a transaction and is not for each row or query. */
extern ExtensionAge extension_age(void);

/* Raises 55000 if the extension is outdated. */
extern void refuse_outdated_extension(void);

/* Compares numerically, so that 1.10 is greater than 1.9. */
extern int	compare_versions(const char *one, const char *other);

#endif							/* QUORUM_EXTENSION_VERSION_H */
