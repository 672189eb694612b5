/*
 * key_compression.c
 *	  Finds a compression method with which a long key fits in its index.  See key_compression.h.
 *
 * An index stores long values compressed: with pglz, or with lz4 if the session's
 * default_toast_compression or the source table says so.  Each method makes some values fit that
 * the other does not.  The log contains a primary key, and any value that its table does not
 * store compressed, in its plain form.
 *
 * Must never retry the same entry repeatedly without a pause.  The method is still switched for the
 * attempt after the pause, because two consecutive entries may each need a different one.  Locks:
 * none.
 */
#include "postgres.h"

#include "access/toast_compression.h"
#include "utils/guc.h"

#include "replica/apply/errors/key_compression.h"

#define OF_A_COPY 0

bool
key_compression_try_other(const ErrorData *error, uint64 log_index)
{
	static uint64 tried_index = 0;
	const char *other = default_toast_compression == TOAST_PGLZ_COMPRESSION ? "lz4" : "pglz";
	bool		is_tried = log_index != OF_A_COPY && log_index == tried_index;

	if (error->sqlerrcode != ERRCODE_PROGRAM_LIMIT_EXCEEDED)
		return false;
	tried_index = log_index;
	return set_config_option("default_toast_compression", other, PGC_SUSET, PGC_S_OVERRIDE,
							 GUC_ACTION_SET, true, DEBUG1, false) > 0 && !is_tried;
}
