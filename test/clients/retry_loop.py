"""The manual's retry loop, with psycopg 3 and its pool.

usage: retry_loop.py CODE CONNINFO OTHER_CONNINFO

Prints a line for each kind of failure: the number of attempts, and the result or the SQLSTATE.
"""
import random
import sys
import time

import psycopg
import psycopg_pool

code, conninfo, other_conninfo = sys.argv[1:]
manual = {"psycopg": psycopg, "random": random, "time": time}
exec(code, manual)


def conflict(cursor, attempt):
    cursor.execute("UPDATE accounts SET v = v + 1 WHERE id = 31 RETURNING v")
    if attempt == 1:
        with psycopg.connect(other_conninfo) as other:
            other.execute("UPDATE accounts SET v = v + 100 WHERE id = 31")
    return cursor.fetchone()[0]


def read_only(cursor, attempt):
    cursor.execute("SET TRANSACTION READ ONLY; DELETE FROM accounts")


def duplicate(cursor, attempt):
    cursor.execute("INSERT INTO accounts VALUES (31, 0)")


with psycopg_pool.ConnectionPool(conninfo, min_size=1) as pool:
    for failure in (conflict, read_only, duplicate):
        attempts = []

        def work(cursor):
            attempts.append(cursor)
            return failure(cursor, len(attempts))

        try:
            result = manual["run"](pool, work)
        except psycopg.Error as error:
            result = error.sqlstate
        print(failure.__name__, len(attempts), result, flush=True)
