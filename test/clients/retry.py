"""A loop that retries on SQLSTATE 40001 with psycopg2, while each first attempt loses a conflict.

usage: retry.py CONNINFO OTHER_CONNINFO

Prints a line for each place at which the conflict hits: its name, the number of attempts, and whether the
connection is the same as before.
"""
import sys
import threading

import psycopg2


class Rival:
    """Changes rows on another node, and waits until the first node has applied that."""

    def __init__(self, conninfo, other_conninfo):
        self.other = psycopg2.connect(other_conninfo)
        self.other.autocommit = True
        self.here = psycopg2.connect(conninfo)
        self.here.autocommit = True

    def change(self, row):
        with self.other.cursor() as cursor:
            cursor.execute("UPDATE accounts SET v = v + 100 WHERE id = %s", (row,))
            cursor.execute("SELECT quorum.last_commit_index()")
            index = cursor.fetchone()[0]
        with self.here.cursor() as cursor:
            cursor.execute("SELECT quorum.wait_for(%s)", (index,))


def idle(cursor, lose):
    lose()


def active(cursor, lose):
    thread = threading.Thread(target=lose)
    thread.start()
    try:
        cursor.execute("SELECT pg_sleep(60)")
    finally:
        thread.join()


def savepoint(cursor, lose):
    cursor.execute("SAVEPOINT inner_block")
    cursor.execute("UPDATE accounts SET v = v + 1 WHERE id = 100")
    lose()
    cursor.execute("RELEASE SAVEPOINT inner_block")


def run(connection, row, place, lose):
    """The attempts that it took until the transaction was committed."""
    attempts = 0
    while True:
        attempts += 1
        try:
            with connection.cursor() as cursor:
                cursor.execute("SELECT v FROM accounts WHERE id = %s FOR UPDATE", (row,))
                if attempts == 1:
                    place(cursor, lose)
                cursor.execute("UPDATE accounts SET v = v + 1 WHERE id = %s", (row,))
            connection.commit()
            return attempts
        except psycopg2.Error as error:
            if error.pgcode != "40001":
                raise
            connection.rollback()


def main():
    rival = Rival(sys.argv[1], sys.argv[2])
    connection = psycopg2.connect(sys.argv[1])
    pid = connection.get_backend_pid()
    for row, place in enumerate((idle, active, savepoint), start=1):
        attempts = run(connection, row, place, lambda row=row: rival.change(row))
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_backend_pid()")
            same = cursor.fetchone()[0] == pid
        connection.commit()
        print(place.__name__, attempts, "same" if same else "another", flush=True)


main()
