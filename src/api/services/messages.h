/*
 * messages.h
 *	  What sessions of a node share about the queues of the coordination services.
 */
#ifndef QUORUM_MESSAGES_H
#define QUORUM_MESSAGES_H

#include "postgres.h"

extern Size messages_shmem_size(void);
extern void messages_shmem_startup(void);

#endif							/* QUORUM_MESSAGES_H */
