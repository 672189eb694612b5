/*
 * peer_query.h
 *	  One query on another server, asked by a client backend over libpq.
 *
 * Everything that a call returns is palloc'd in the caller's memory context.  A connection belongs to the memory context that was
 * current in peer_connect(): it is closed by peer_close(), or when that context is reset, so an error leaks none.
 */
#ifndef QUORUM_PEER_QUERY_H
#define QUORUM_PEER_QUERY_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/node/shmem.h"

#define PEER_CONNECT_TIMEOUT_MS 10000
#define PEER_QUERY_TIMEOUT_MS 60000
#define MEMBER_IS_SILENT "The node does not answer."

typedef struct PeerConnection PeerConnection;

typedef struct PeerResult
{
	int			row_count;
	int			column_count;
	char	 ***rows;			/* [row][column], text form; NULL for an SQL NULL */
} PeerResult;

/*
 * `user` takes the place of the one in the conninfo, unless it is NULL.  `target` says in messages whom we talk to ("node \"n2\"").  If no connection comes
 * about: ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION (08001), or, when why_not is given, NULL with the reason in *why_not.
 * Interruptible.  From a tagged database this connects to the same database, and needs a transaction.
 */
extern PeerConnection *peer_connect(const char *conninfo, const char *user, const char *target, char **why_not);

/* The same with a given database.  NULL is that of the conninfo, which is the node's home database. */
extern PeerConnection *peer_connect_to(const char *conninfo, const char *user, const char *database,
									   const char *target, char **why_not);

/* False for a member that is known to be lost, after a short wait for its next report. */
extern bool member_is_worth_dialing(const MemberState *member);

/* peer_connect() to a member, if it is worth dialing.  Returns NULL with the reason in *why_not. */
extern PeerConnection *member_connect(const MemberState *member, char **why_not);

/*
 * peer_connect() in steps, for several servers at once.  After the wait, peer_login_failure() returns
 * NULL for each connection that is established.
 */
extern PeerConnection *peer_begin_login(const char *conninfo, const char *target);
extern void peer_await_logins(const List *peers, int timeout_ms);
extern char *peer_login_failure(PeerConnection *peer, int timeout_ms);

typedef enum LoginResult
{
	LOGIN_WORKS,
	LOGIN_BUSY,					/* the server starts, stops or has no free connection */
	LOGIN_NO_ANSWER,
	LOGIN_FAILS,				/* the options or the login rules need an administrator */
	LOGIN_BROKEN				/* the server refuses the session, whatever the credentials */
} LoginResult;

/* Like peer_connect(), for a caller that must know what kind of failure it was. */
extern LoginResult peer_try_connect(const char *conninfo, const char *target, int timeout_ms,
									PeerConnection **peer, char **why_not);

/*
 * Parameters are texts, NULL for an SQL NULL.  An error of the other server is raised here with its SQLSTATE, message, detail and hint;
 * a lost connection with 08006, no answer in time with 08006 too.  Interruptible.
 */
extern PeerResult *peer_query(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters);

/* The same for one that waits there for others, as long as these take: without a limit, but for a peer that is lost. */
extern PeerResult *peer_query_patiently(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters);

/* These two in steps, for several servers at once.  A lost connection is reported by the second step. */
extern void peer_send(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters);
extern PeerResult *peer_receive(PeerConnection *peer);
extern PeerResult *peer_receive_within(PeerConnection *peer, int timeout_ms);
extern PeerResult *peer_receive_patiently(PeerConnection *peer);

/* Sends a statement without waiting.  If it fails, the next query raises that error. */
extern void peer_send_command(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters);

/*
 * Sends a query without waiting, so that many share one round trip.  The next peer_query() with the same text and
 * parameters returns its answer or raises its error, however old that is by then.  It need not be asked for.
 */
extern void peer_send_ahead(PeerConnection *peer, const char *sql, int parameter_count, const char *const *parameters);

/*
 * From now on this process's waits end as if they had timed out once the condition holds.  Whoever
 * makes it true must set the latch.  NULL ends that.
 */
extern void peer_give_up_when(bool (*condition) (void));

/* For a query that may take long: how long an answer is waited for from now on, instead of PEER_QUERY_TIMEOUT_MS. */
extern void peer_set_query_timeout(PeerConnection *peer, int timeout_ms);

/*
 * A statement without parameters that answers with a COPY OUT; errors as above.  Then its messages one by one: valid until the next call, NULL
 * once the statement has ended well.  PEER_QUERY_TIMEOUT_MS is the time that one of them may take.
 */
extern void peer_copy_begin(PeerConnection *peer, const char *sql);
extern char *peer_copy_next(PeerConnection *peer, int *length);

/* It has begun one, in which no statement has failed, and is connected still, as far as is known. */
extern bool peer_is_in_transaction(PeerConnection *peer);

/* The role that the connection was made as. */
extern const char *peer_user(PeerConnection *peer);

extern int	peer_major_version(PeerConnection *peer);

/* The password that it logged in with, palloc'd; NULL if the server asked for none. */
extern char *peer_password(PeerConnection *peer);

extern void peer_close(PeerConnection *peer);

/*
 * A login takes five or more round trips.  After this call, peer_close() leaves the connection open until its memory
 * context ends, and peer_connect() returns it for the same conninfo.  Its users must not change the session's state.
 */
extern void peer_keep(PeerConnection *peer, const char *conninfo);

/* Without a wait, and without an error if it cannot be sent. */
extern void peer_send_last(PeerConnection *peer, const char *sql);

/* Waits for the answer to that, at most until then (monotonic_us()).  The other server goes on with it all the same.  True: it has come, and the connection can be used again.  Raises nothing. */
extern bool peer_has_answered(PeerConnection *peer, int64 deadline);

/* It can be used again still, as far as is known: it is outside of a transaction, and the other server has not ended it. */
extern bool peer_is_idle(PeerConnection *peer);

extern int	peer_socket(PeerConnection *peer);

#endif							/* QUORUM_PEER_QUERY_H */
