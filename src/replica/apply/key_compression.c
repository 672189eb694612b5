/*
 * key_compression.c
 *	  Compresses keys as the session did that wrote them.  See the header.
 *
 * An index holds a long text compressed: by pglz, or by lz4 if the session's default_toast_compression or the table that the text comes from says so.  Each makes texts
 * short enough that the other does not.  The log has the text as it is.
 *
 * Must never try the same entry again and again without a pause.  But after one it is tried the other way: of two entries in a row each may need another.  Locks: none.
 */
#include "postgres.h"

#include "access/toast_compression.h"
#include "utils/guc.h"

#include "replica/apply/key_compression.h"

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
	return set_config_option("default_toast_compression", other, PGC_SUSET, PGC_S_OVERRIDE, GUC_ACTION_SET, true, DEBUG1, false) > 0 && !is_tried;
}
