/*
 * stray_privileges.h
 *	  Reports privileges on the extension's objects that ALTER DEFAULT PRIVILEGES granted while a
 *	  release before 1.5 ran its scripts (the problem "stray_privileges").
 *
 * Process: the check worker or a visitor, in a transaction.
 */
#ifndef QUORUM_STRAY_PRIVILEGES_H
#define QUORUM_STRAY_PRIVILEGES_H

extern void stray_privileges_find(void);

#endif							/* QUORUM_STRAY_PRIVILEGES_H */
