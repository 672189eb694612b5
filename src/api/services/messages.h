/*
 * messages.h
 *	  Shared memory for the queues of the coordination services.
 */
#ifndef QUORUM_MESSAGES_H
#define QUORUM_MESSAGES_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea messages_area;

#endif							/* QUORUM_MESSAGES_H */
