/*
 * decoding_context.c
 *	  What the wrappers for all kinds of slots need from the server's decoding context.
 */
#include "postgres.h"

#include "replication/origin.h"
#include "replication/snapbuild.h"

#include "base/util/compat_replication.h"
#include "cdc/decoding/decoding_context.h"

#define CHANGES_PER_PROGRESS_REPORT 100

XLogRecPtr
decoding_start_position(const LogicalDecodingContext *ctx)
{
	XLogRecPtr	start = 0;

	/* The snapshot builder keeps it private, but says whether an LSN is below it. */
	for (int bit = 63; bit >= 0; bit--)
	{
		XLogRecPtr	candidate = start | (UINT64CONST(1) << bit);

		if (SnapBuildXactNeedsSkip(ctx->snapshot_builder, candidate - 1))
			start = candidate;
	}
	return start;
}

/* Each plugin has its own option for this, so ask the plugin itself. */
bool
decoding_filters_by_origin(LogicalDecodingContext *ctx, const OutputPluginCallbacks *plugin)
{
	if (plugin->filter_by_origin_cb == NULL)
		return false;
	for (ReplOriginId origin = InvalidReplOriginId + 1; origin < DoNotReplicateId; origin++)
		if (plugin->filter_by_origin_cb(ctx, origin))
			return true;
	return false;
}

void
decoding_skip_change(LogicalDecodingContext *ctx)
{
	static uint32 skipped = 0;

	/* PostgreSQL 15 leaves this to the plugin; later versions do it themselves. */
	if (PG_VERSION_NUM < 160000 && ++skipped % CHANGES_PER_PROGRESS_REPORT == 0)
		OutputPluginUpdateProgress(ctx, false);
}
