/*
 * login_errors.h
 *	  Reads why libpq could not log in.
 *
 * libpq reports the SQLSTATE of a refused login only inside its message, and only in verbose mode.
 * So set PQERRORS_VERBOSE before the first PQconnectPoll().
 */
#ifndef QUORUM_LOGIN_ERRORS_H
#define QUORUM_LOGIN_ERRORS_H

#include "postgres.h"

#include "libpq-fe.h"

/* The SQLSTATE with which the server refused the login, or 0. */
extern int	login_refusal(const PGconn *connection);

/* libpq's message, without the lines that name the server's source files. */
extern void login_error(const PGconn *connection, char *text, size_t size);

#endif							/* QUORUM_LOGIN_ERRORS_H */
