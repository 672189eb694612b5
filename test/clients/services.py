"""Locks, queues, settings and tokens with psycopg2, which opens a transaction by itself.

usage: services.py CONNINFO
"""
import sys
import threading
import time

import psycopg2

NAME = "python"


def value(connection, statement, *arguments):
    """The first column of the first row; the transaction stays open."""
    with connection.cursor() as cursor:
        cursor.execute(statement, arguments)
        row = cursor.fetchone() if cursor.description else None
    return row[0] if row else None


def sqlstate_of(connection, action):
    """What the action ends with, its COMMIT included; None: it succeeds."""
    try:
        action()
        connection.commit()
        return None
    except psycopg2.Error as error:
        connection.rollback()
        return error.pgcode


def locks(one, other):
    token = value(one, "SELECT quorum.try_lock(%s, '1 min')", NAME)
    one.rollback()
    taken = value(other, "SELECT quorum.try_lock(%s, '1 min')", NAME)
    other.commit()
    print("a lock is kept though its transaction was rolled back" if token and taken is None else "not kept")

    def work(number):
        value(one, "SELECT quorum.require_lock(%s, %s)", NAME, token)
        value(one, "INSERT INTO work VALUES (%s, %s)", NAME, number)

    print("a commit under it succeeds" if sqlstate_of(one, lambda: work(-1)) is None else "not committed")
    value(other, "SELECT quorum.unlock(%s, %s)", NAME, token)
    other.commit()
    value(other, "SELECT quorum.lock(%s, '1 min')", NAME)
    other.commit()
    print("a commit under a lock that was lost is refused:", sqlstate_of(one, lambda: work(-2)))


def queue(one, other):
    for _ in range(2):
        value(one, "SELECT quorum.send(%s, '1', 'once')", NAME)
        one.commit()
    token = value(other, "SELECT token FROM quorum.receive(%s, 10)", NAME)
    other.commit()
    done = sqlstate_of(other, lambda: value(other, "SELECT quorum.done(%s, 'once', %s)", NAME, token))
    count = value(one, "SELECT count(*) FROM quorum.messages WHERE queue = %s AND state = 'done'", NAME)
    one.commit()
    print("a message is sent once, and done" if done is None and count == 1 else "not done")


def setting(one, other):
    version = value(one, "SELECT quorum.set(%s, 'true')", NAME)
    one.commit()
    value(other, "SELECT quorum.set(%s, 'false')", NAME)
    other.commit()
    state = sqlstate_of(one, lambda: value(one, "SELECT quorum.set(%s, 'null', %s)", NAME, version))
    print("a version that was changed is refused:", state)


def token_of_transaction(one):
    def work(number):
        value(one, "SET LOCAL quorum.token = 'python 1'")
        value(one, "INSERT INTO work VALUES (%s, %s)", NAME, number)

    sqlstate_of(one, lambda: work(-3))
    print("a retry with a token is told that its work is done:", sqlstate_of(one, lambda: work(-4)))


def lock_numbers(connection):
    """Polls: a client that waits in quorum.lock() keeps a pooled session, which the lock's holder may need."""
    while True:
        token = value(connection, "SELECT quorum.try_lock('numbers of python', '1 min')")
        connection.commit()
        if token is not None:
            return token
        time.sleep(0.02)


def add_lines(conninfo):
    """Under one lock, with numbers that only one at a time can give."""
    connection = psycopg2.connect(conninfo)
    for _ in range(5):
        token = lock_numbers(connection)
        number = value(connection, "SELECT count(*) FROM work WHERE client = 'python/'")
        connection.commit()
        value(connection, "SELECT quorum.require_lock('numbers of python', %s)", token)
        value(connection, "INSERT INTO work VALUES ('python/', %s)", number)
        connection.commit()
        value(connection, "SELECT quorum.unlock('numbers of python', %s)", token)
        connection.commit()
    connection.close()


def main():
    conninfo = sys.argv[1]
    one = psycopg2.connect(conninfo)
    other = psycopg2.connect(conninfo)
    locks(one, other)
    queue(one, other)
    setting(one, other)
    token_of_transaction(one)
    threads = [threading.Thread(target=add_lines, args=(conninfo,)) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    print("8 clients:", value(one, "SELECT count(*) FROM work WHERE client = 'python/'"))
    one.commit()


main()
