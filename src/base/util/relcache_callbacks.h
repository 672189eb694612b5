/*
 * relcache_callbacks.h
 *	  Relcache invalidation callbacks of this extension, behind one slot of the server.
 */
#ifndef QUORUM_RELCACHE_CALLBACKS_H
#define QUORUM_RELCACHE_CALLBACKS_H

#include "postgres.h"

#include "utils/inval.h"

/*
 * Use this instead of CacheRegisterRelcacheCallback().  The callback gets 0 as its Datum argument.
 * Adding the same function again does nothing.
 */
extern void relcache_callback_add(RelcacheCallbackFunction callback);

#endif
