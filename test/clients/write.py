"""Writes a row every 20 ms with psycopg2, and connects again and repeats whatever goes wrong.

usage: write.py CONNINFO [NAME]

Prints a line for each row that it was told to be there, and for each error: the time by the machine's monotonic
clock, and the row's number or what went wrong.  The other clients in this folder that begin with "write" do the
same.
"""
import sys
import time

import psycopg2


def tell(text):
    print(f"{time.monotonic():.3f}", " ".join(str(text).split()), flush=True)


name = sys.argv[2] if len(sys.argv) > 2 else "psycopg2"
number = 1
while True:
    connection = None
    try:
        connection = psycopg2.connect(sys.argv[1])
        connection.autocommit = True
        cursor = connection.cursor()
        while True:
            try:
                cursor.execute("INSERT INTO written VALUES (%s, %s)", (name, number))
            except psycopg2.errors.UniqueViolation:
                pass  # the attempt before had done it
            tell(number)
            number += 1
            time.sleep(0.02)
    except psycopg2.Error as error:
        tell(f"{error.pgcode} {error}")
        time.sleep(0.05)
    finally:
        if connection is not None:
            connection.close()
