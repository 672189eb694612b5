/*
 * writeset_database.h
 *	  The operation for a change in the list of databases (schema/databases/database_record.h).
 */
#ifndef QUORUM_WRITESET_DATABASE_H
#define QUORUM_WRITESET_DATABASE_H

#define WRITESET_DATABASE_COMMAND 'd'

#endif							/* QUORUM_WRITESET_DATABASE_H */
