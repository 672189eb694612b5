/*
 * read_prediction.h
 *	  Predicts whether a statement will read a marked table through a function, trigger or view,
 *	  under a snapshot that cannot be replaced by then.
 *
 * The answers are advice, and may be wrong either way; late_barrier.h says what that costs.
 *
 * Process: client backend, inside a transaction.
 */
#ifndef QUORUM_READ_PREDICTION_H
#define QUORUM_READ_PREDICTION_H

#include "postgres.h"

#include "nodes/plannodes.h"

#include "base/util/hook_call.h"

extern bool plan_may_read_late(const PlannedStmt *plan);
extern bool utility_may_read_late(const UtilityCall *call);

#endif							/* QUORUM_READ_PREDICTION_H */
