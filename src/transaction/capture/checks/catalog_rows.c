/*
 * catalog_rows.c
 *	  Compares the server's count of the rows written to each catalog with the rows explained.
 *
 * Counting reads no catalog, so it is safe in any hook.  A transaction that explains nothing pays
 * for two callbacks that return at once.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/pg_largeobject.h"
#include "utils/memutils.h"

#include "transaction/capture/checks/catalog_rows.h"
#include "transaction/capture/rows/written_tables.h"

typedef struct Account
{
	CatalogRows explained;
	int			open_brackets;
} Account;

/* The account before a subtransaction, or one inside it, first changed it. */
typedef struct SavedAccount
{
	struct SavedAccount *outer;
	SubTransactionId subtransaction;
	Account		account;
} SavedAccount;

static Oid	catalogs[MAX_CATALOGS];
static int	catalog_count = 0;

static Account account;
static bool account_is_used = false;
static bool is_permitted[MAX_CATALOGS];
static bool permits_all = false;
static SavedAccount *saved = NULL;	/* in TopTransactionContext */
static CatalogRows before_brackets; /* unexplained when the outermost bracket was opened */
static uint64 transaction_number = 0;

static int
number_of(Oid catalog)
{
	for (int i = 0; i < catalog_count; i++)
		if (catalogs[i] == catalog)
			return i;
	if (catalog_count == MAX_CATALOGS)
		elog(ERROR, "the server has more than %d catalogs", MAX_CATALOGS);
	catalogs[catalog_count] = catalog;
	return catalog_count++;
}

static void
count_unexplained(CatalogRows *result)
{
	for (int i = 0; i < MAX_CATALOGS; i++)
		result->rows[i] = -account.explained.rows[i];
	FOREACH_WRITTEN(written)
		if (IsCatalogRelationOid(written_relid(written)))
			result->rows[number_of(written_relid(written))] +=
				written->tuples_inserted + written->tuples_updated + written->tuples_deleted;
}

/* Call before each change of the account. */
static void
begin_change(void)
{
	SubTransactionId current = GetCurrentSubTransactionId();
	SavedAccount *entry;

	account_is_used = true;
	if (current == TopSubTransactionId || (saved != NULL && saved->subtransaction >= current))
		return;
	entry = MemoryContextAlloc(TopTransactionContext, sizeof(SavedAccount));
	entry->outer = saved;
	entry->subtransaction = current;
	entry->account = account;
	saved = entry;
}

/* ---- brackets ---- */

void
catalog_bracket_open(CatalogBracket *bracket)
{
	begin_change();
	count_unexplained(&bracket->unexplained);
	bracket->transaction = transaction_number;
	bracket->depth = account.open_brackets++;
	if (bracket->depth == 0)
		before_brackets = bracket->unexplained;
}

bool
catalog_bracket_is_open(void)
{
	return account.open_brackets > 0;
}

static void
count_inside(const CatalogBracket *bracket, CatalogRows *result)
{
	count_unexplained(result);
	for (int i = 0; i < catalog_count; i++)
	{
		/* A function can write large objects in any statement, and DDL replay would not do it. */
		if (catalogs[i] == LargeObjectRelationId)
			result->rows[i] = 0;

		/* VACUUM and CONCURRENTLY end in a transaction that began inside the bracket. */
		else if (bracket->transaction == transaction_number)
			result->rows[i] -= bracket->unexplained.rows[i];
	}
}

bool
catalog_bracket_has_rows(const CatalogBracket *bracket)
{
	CatalogRows inside;

	count_inside(bracket, &inside);
	for (int i = 0; i < catalog_count; i++)
		if (inside.rows[i] > 0)
			return true;
	return false;
}

void
catalog_bracket_close(const CatalogBracket *bracket)
{
	CatalogRows inside;

	begin_change();
	count_inside(bracket, &inside);

	/* A negative number means that rows from before the bracket were explained inside it. */
	for (int i = 0; i < catalog_count; i++)
		account.explained.rows[i] += Max(inside.rows[i], 0);
	account.open_brackets = bracket->depth;
}

/* ---- single catalogs ---- */

void
catalog_rows_explain(Oid catalog, int64 rows)
{
	begin_change();
	account.explained.rows[number_of(catalog)] += rows;
}

void
catalog_rows_explain_all(Oid catalog)
{
	begin_change();
	account.explained.rows[number_of(catalog)] = row_counts_total(written_rows_of(catalog));
}

void
catalog_rows_permit(Oid catalog)
{
	account_is_used = true;
	if (OidIsValid(catalog))
		is_permitted[number_of(catalog)] = true;
	else
		permits_all = true;
}

List *
catalogs_unexplained(void)
{
	CatalogRows unexplained;
	List	   *result = NIL;

	if (permits_all)
		return NIL;
	count_unexplained(&unexplained);
	for (int i = 0; i < catalog_count; i++)
	{
		bool		is_in_bracket = account.open_brackets > 0 && before_brackets.rows[i] <= 0 &&
			catalogs[i] != LargeObjectRelationId;

		if (unexplained.rows[i] > 0 && !is_in_bracket && !is_permitted[i])
			result = lappend_oid(result, catalogs[i]);
	}
	return result;
}

/* ---- callbacks ---- */

pg_attribute_hot void
catalog_rows_xact(XactEvent event)
{
	if (!account_is_used ||
		(event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT && event != XACT_EVENT_PREPARE))
		return;
	account = (Account) {.open_brackets = event == XACT_EVENT_COMMIT ? account.open_brackets : 0};
	account_is_used = account.open_brackets > 0;
	memset(&before_brackets, 0, sizeof(before_brackets));
	memset(is_permitted, 0, sizeof(is_permitted));
	permits_all = false;
	saved = NULL;
	transaction_number++;
}

/* A subtransaction has a higher ID than those around it, and there is one entry a level at most. */
void
catalog_rows_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	SavedAccount *entry = saved;

	if (entry == NULL || entry->subtransaction < id)
		return;
	if (event == SUBXACT_EVENT_ABORT_SUB)
		account = entry->account;
	else if (event != SUBXACT_EVENT_COMMIT_SUB)
		return;
	else if (parent_id != TopSubTransactionId &&
			 (entry->outer == NULL || entry->outer->subtransaction < parent_id))
	{
		/* The parent had changed nothing before, so this is its state to go back to as well. */
		entry->subtransaction = parent_id;
		return;
	}
	saved = entry->outer;
	pfree(entry);
}
