/*
 * same_values.c
 *	  Checks that the databases of two nodes agree on equality and sort order.
 *
 * Runs in client backends: on a joining node, on the leader that is asked to add one, and in
 * quorum.replicate().  Must never change anything, or need more than the other server's catalogs,
 * which every version has.
 *
 * Why each trait must match:
 *	 encoding		text is replicated in the database encoding; an invalid value would stop apply
 *	 LC_CTYPE		affects lower(): a unique index on lower(name) could fail on one node only
 *	 LC_COLLATE		a text range could be valid on one node only, and a partition or a page of
 *					results would contain different rows
 *	 hashes			certification compares keys by their hashes, which depend on the byte order
 *
 * A collation's version changes with the operating system, which is upgraded node by node.  Some
 * strings may then sort differently, but equal ones stay equal, so that only causes a warning.
 * Nondeterministic collations are the exception, because their version also affects equality.
 *
 * Locks: none.
 */
#include "postgres.h"

#include <ctype.h>

#include "base/util/internal_query.h"
#include "transaction/remote/catalog_difference.h"
#include "transaction/remote/same_values.h"

#define SEPARATOR '\x1F'

typedef enum Trait
{
	TRAIT_ENCODING,
	TRAIT_PROVIDER,
	TRAIT_COLLATE,
	TRAIT_CTYPE,
	TRAIT_LOCALE,
	TRAIT_RULES,
	TRAIT_HASHES,
	TRAIT_VERSION,				/* actual version of the default collation; only warns */
	TRAIT_COUNT
} Trait;

static const char *const trait_names[TRAIT_COUNT] = {
	"encoding", "locale provider", "LC_COLLATE", "LC_CTYPE", "ICU locale", "ICU rules",
	"way to hash values", "version of the default collation"
};

/* Returns all traits in one string.  The columns of pg_database differ between versions. */
static const char traits_query[] =
	"SELECT pg_catalog.concat_ws(pg_catalog.chr(31), pg_catalog.pg_encoding_to_char(d.encoding), "
	"d.datlocprovider, d.datcollate, d.datctype, "
	"coalesce(j ->> 'datlocale', j ->> 'daticulocale', ''), coalesce(j ->> 'daticurules', ''), "
	"pg_catalog.hashtextextended('pg_quorum hashes', 0), "
	"coalesce(pg_catalog.pg_database_collation_actual_version(d.oid), '')) "
	"FROM pg_catalog.pg_database AS d, LATERAL pg_catalog.to_jsonb(d) AS j "
	"WHERE d.datname = pg_catalog.current_database()";

/* Splits the string into its traits.  Missing trailing traits are left empty. */
static void
split_traits(char *text, char **traits)
{
	for (int i = 0; i < TRAIT_COUNT; i++)
	{
		char	   *end = strchr(text, SEPARATOR);

		traits[i] = text;
		text += strlen(text);
		if (end != NULL)
		{
			*end = '\0';
			text = end + 1;
		}
	}
}

/* Normalizes a locale name, so that en_US.UTF-8 matches en_US.utf8, and POSIX matches C. */
static char *
plain_locale(const char *name)
{
	char	   *plain = palloc(strlen(name) + 2);
	char	   *at = plain;
	bool		in_codeset = false;

	if (strcmp(name, "POSIX") == 0)
		return pstrdup("c");
	for (; *name != '\0'; name++)
	{
		in_codeset = *name == '.' || (in_codeset && *name != '@');
		if (in_codeset && *name != '.' && !isalnum((unsigned char) *name))
			continue;
		*at++ = *name == '-' ? '_' : pg_tolower((unsigned char) *name);
	}
	*at = '\0';
	return plain;
}

static bool
is_same_trait(Trait trait, const char *one, const char *other)
{
	if (trait == TRAIT_COLLATE || trait == TRAIT_CTYPE || trait == TRAIT_LOCALE)
		return strcmp(plain_locale(one), plain_locale(other)) == 0;
	return strcmp(one, other) == 0;
}

static void
refuse_trait(Trait trait, const char *joiner, char *const *joining, char *const *present)
{
	if (trait == TRAIT_HASHES)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s hashes values differently from the cluster", joiner),
				 errhint("All nodes of a cluster need machines of the same byte order.")));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the %s of the database of %s is not that of the cluster", trait_names[trait], joiner),
			 errdetail("The database has \"%s\"; the cluster has \"%s\". Values would compare or "
					   "sort differently between nodes.", joining[trait], present[trait]),
			 errhint("Create a new database with CREATE DATABASE ... TEMPLATE template0 ENCODING '%s' "
					 "LC_COLLATE '%s' LC_CTYPE '%s'%s, set quorum.database to it, restart the server, and "
					 "create the extension there.",
					 present[TRAIT_ENCODING], present[TRAIT_COLLATE], present[TRAIT_CTYPE],
					 present[TRAIT_PROVIDER][0] == 'i' ?
					 psprintf(" LOCALE_PROVIDER icu ICU_LOCALE '%s'", present[TRAIT_LOCALE]) : "")));
}

void
check_same_values_ahead(PeerConnection *peer)
{
	peer_send_ahead(peer, traits_query, 0, NULL);
}

void
check_same_values(PeerConnection *peer, const char *joiner, bool peer_joins)
{
	char	   *here = internal_query_value(traits_query, 0, NULL, NULL);
	PeerResult *answer = peer_query(peer, traits_query, 0, NULL);
	char	   *traits_here[TRAIT_COUNT];
	char	   *traits_there[TRAIT_COUNT];
	char	  **joining = peer_joins ? traits_there : traits_here;
	char	  **present = peer_joins ? traits_here : traits_there;

	if (here == NULL || answer->row_count != 1 || answer->rows[0][0] == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("the databases of the two nodes cannot be compared")));
	split_traits(here, traits_here);
	split_traits(answer->rows[0][0], traits_there);
	for (int trait = 0; trait < TRAIT_VERSION; trait++)
		if (!is_same_trait((Trait) trait, joining[trait], present[trait]))
			refuse_trait((Trait) trait, joiner, joining, present);
	if (strcmp(joining[TRAIT_VERSION], present[TRAIT_VERSION]) != 0)
		ereport(WARNING,
				(errmsg("the default collation of %s has another version than the cluster's", joiner),
				 errdetail("The node has version %s; the cluster has %s. Equality is not affected, but "
						   "the sort order may differ.",
						   joining[TRAIT_VERSION], present[TRAIT_VERSION]),
				 errhint("Run the same operating system release on all nodes.")));
}

/* ---- nondeterministic collations ---- */

/* Describes a collation's notion of equality.  The columns of pg_collation differ between versions. */
#define EQUALITY(c) \
	"CASE WHEN " c ".collisdeterministic THEN 'only those of the same bytes' ELSE " \
	"pg_catalog.format('what locale %s of version %s does', " \
	"coalesce(pg_catalog.to_jsonb(" c ") ->> 'colllocale', pg_catalog.to_jsonb(" c ") ->> " \
	"'colliculocale', " c ".collcollate), " \
	"pg_catalog.pg_collation_actual_version(" c ".oid)) END"

/* One line for each user-defined collation of a unique key, or NULL if there is none. */
#define KEY_COLLATIONS(tables) \
	"SELECT pg_catalog.string_agg(DISTINCT pg_catalog.format('%I.%I', n.nspname, c.collname) || " \
	"pg_catalog.chr(31) || " EQUALITY("c") ", pg_catalog.chr(10)) " \
	"FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_collation AS c ON c.oid = ANY (i.indcollation) " \
	"JOIN pg_catalog.pg_namespace AS n ON n.oid = c.collnamespace " \
	"WHERE i.indisunique AND c.oid >= 16384 AND i.indrelid " tables

/* Finds the first of those collations that differs on the node that runs this query. */
static const char difference_query[] =
	"SELECT pg_catalog.format('Collation %s of a key takes for equal %s on one node, and %s on the "
	"other.', name, here, coalesce(there, 'is missing')) "
	"FROM pg_catalog.unnest(pg_catalog.string_to_array($1, pg_catalog.chr(10))) AS line, "
	"LATERAL (SELECT pg_catalog.split_part(line, pg_catalog.chr(31), 1) AS name, "
	"pg_catalog.split_part(line, pg_catalog.chr(31), 2) AS here) AS a, "
	"LATERAL (SELECT (SELECT " EQUALITY("c") " FROM pg_catalog.pg_collation AS c "
	"JOIN pg_catalog.pg_namespace AS n ON n.oid = c.collnamespace "
	"WHERE pg_catalog.format('%I.%I', n.nspname, c.collname) = name "
	"AND c.collencoding IN (-1, pg_catalog.pg_char_to_encoding(pg_catalog.getdatabaseencoding()))) "
	"AS there) AS b "
	"WHERE there IS DISTINCT FROM here LIMIT 1";

/* The root collation stands for those that this node does not have yet.  NULL without ICU. */
#define ICU_VERSION \
	"SELECT (SELECT pg_catalog.pg_collation_actual_version(oid) FROM pg_catalog.pg_collation " \
	"WHERE collname = 'und-x-icu' AND oid < 16384)"

static const char icu_needed_query[] =
	ICU_VERSION " WHERE EXISTS (SELECT FROM quorum.replicated_table AS r "
	"JOIN pg_catalog.pg_index AS i ON i.indrelid = r.relation "
	"JOIN pg_catalog.pg_collation AS c ON c.oid = ANY (i.indcollation) "
	"WHERE i.indisunique AND NOT c.collisdeterministic)";

static const char icu_difference_query[] =
	"SELECT pg_catalog.format('A key has a nondeterministic collation, and the collation version of "
	"ICU is %s on one node and %s on the other.', $1, coalesce(here, 'missing')) "
	"FROM (" ICU_VERSION ") AS own(here) WHERE here IS DISTINCT FROM $1";

static char *
key_collations_query(void)
{
	return psprintf("%s AND n.oid NOT IN %s", KEY_COLLATIONS("IN (SELECT relation FROM quorum.replicated_table)"),
					replicated_schemas_subquery);
}

void
different_key_collation_ahead(PeerConnection *peer)
{
	peer_send_ahead(peer, key_collations_query(), 0, NULL);
	peer_send_ahead(peer, icu_needed_query, 0, NULL);
}

char *
different_key_collation_there(PeerConnection *peer)
{
	char	   *difference = catalog_difference_there(peer, key_collations_query(), difference_query);

	return difference != NULL ? difference :
		catalog_difference_there(peer, icu_needed_query, icu_difference_query);
}

List *
different_key_collations_of(const List *calls, const List *relids)
{
	return catalog_differences_of(calls, KEY_COLLATIONS("= ANY ($1)"), relids, difference_query);
}

char *
key_collations_of(Oid relid)
{
	char	   *collations = internal_query_value(KEY_COLLATIONS("= $1"), OID_PARAMETER(relid));

	return collations != NULL ? collations : "";
}

char *
different_key_collation_here(const char *collations)
{
	return internal_query_value(difference_query, TEXT_PARAMETER(collations));
}
