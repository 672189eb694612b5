/*
 * domain_checks.c
 *	  Disables the constraints of domains through the server's type cache; see domain_checks.h.
 *
 * Must never disable them for longer than requested.  A change to a domain sends an invalidation,
 * upon which the server reloads its constraints.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "storage/sinval.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "log/rows/domain_checks.h"
#include "log/rows/type_parts.h"

struct HiddenChecks
{
	HiddenChecks *next;
	TypeCacheEntry *domain;
	DomainConstraintCache *checks;
	uint64		invalidations;	/* SharedInvalidMessageCounter when they were hidden */
};

/* Adds a domain to the list.  Returns false, so that type_contains() visits the whole type. */
static bool
note_domain(Oid type, void *domains)
{
	if (get_typtype(type) == TYPTYPE_DOMAIN)
		*(List **) domains = list_append_unique_oid(*(List **) domains, type);
	return false;
}

List *
domains_within(Oid type)
{
	List	   *domains = NIL;

	(void) type_contains(type, note_domain, &domains);
	return domains;
}

/*
 * The flag by which the type cache remembers that it has loaded a domain's checks.  Its value is
 * private and has changed between versions, but it is the one flag that the server clears when
 * pg_constraint changes.
 */
static int
checks_loaded_flag(Oid domain)
{
	static int	flag = 0;

	if (flag == 0)
	{
		TypeCacheEntry *entry = lookup_type_cache(domain, 0);
		int			flags = entry->flags;

		entry->flags = ~0;
		CallSyscacheCallbacks(CONSTROID, 0);
		flag = ~entry->flags;
		entry->flags = flags & ~flag;
	}
	return flag;
}

void
domain_checks_ignore(List *domains)
{
	ListCell   *cell;

	foreach(cell, domains)
	{
		int			loaded = checks_loaded_flag(lfirst_oid(cell));
		TypeCacheEntry *entry = lookup_type_cache(lfirst_oid(cell), 0);

		/* Loading the checks would evaluate their constant parts, which can fail on this node alone. */
		entry->flags |= loaded;
		entry->domainData = NULL;
	}
}

HiddenChecks *
domain_checks_hide(List *domains)
{
	HiddenChecks *all = NULL;
	ListCell   *cell;

	foreach(cell, domains)
	{
		HiddenChecks *hidden = palloc(sizeof(HiddenChecks));

		hidden->next = all;
		hidden->domain = lookup_type_cache(lfirst_oid(cell), TYPECACHE_DOMAIN_CONSTR_INFO);
		hidden->checks = hidden->domain->domainData;
		hidden->invalidations = SharedInvalidMessageCounter;
		hidden->domain->domainData = NULL;
		all = hidden;
	}
	return all;
}

void
domain_checks_show(HiddenChecks *hidden)
{
	for (; hidden != NULL; hidden = hidden->next)
	{
		hidden->domain->domainData = hidden->checks;

		/* The constraints may have changed meanwhile, so make the server reload them. */
		if (hidden->invalidations != SharedInvalidMessageCounter)
			CallSyscacheCallbacks(CONSTROID, 0);
	}
}
