/*
 * require.h
 *	  An assertion that every build checks, for invariants whose violation would lose or damage data.
 *
 * It raises an error, so do not use it under a spinlock or in a commit or abort callback.  A build
 * with assertions crashes instead, so that no test can hide the failure by a retry.
 */
#ifndef QUORUM_REQUIRE_H
#define QUORUM_REQUIRE_H

#define Require(condition) \
	do { \
		Assert(condition); \
		if (unlikely(!(condition))) \
			elog(ERROR, "invariant \"%s\" is violated at %s:%d", #condition, __FILE__, __LINE__); \
	} while (0)

#endif							/* QUORUM_REQUIRE_H */
