"""Work that an application leaves to one server's locks, sequences and notifications, through changes of the leader.

usage: work.py KIND CONNINFO

Each kind goes on until it is ended, connects again whatever goes wrong, and repeats what was not acknowledged.
A transaction whose outcome is not known is left as it is, except where its key tells.  The listener prints the
rows that it has heard of.
"""
import select
import sys
import time

import psycopg2

kind, conninfo = sys.argv[1:]


def take_job(connection, cursor):
    """A queue: whoever takes a job locks it, others pass it over."""
    cursor.execute("SELECT id FROM job ORDER BY id FOR UPDATE SKIP LOCKED LIMIT 1")
    row = cursor.fetchone()
    if row is None:
        time.sleep(0.1)
    else:
        time.sleep(0.002)
        cursor.execute("INSERT INTO work_done (job) VALUES (%s)", row)
        cursor.execute("DELETE FROM job WHERE id = %s", row)
    connection.commit()


def write_invoice(connection, cursor):
    """Numbers without a gap, under an advisory lock."""
    cursor.execute("SELECT pg_advisory_xact_lock(1)")
    cursor.execute("INSERT INTO invoice SELECT coalesce(max(number), 0) + 1 FROM invoice")
    connection.commit()


def draw_ticket(connection, cursor):
    """The application draws the number in a transaction of its own, as Hibernate does."""
    cursor.execute("SELECT nextval('ticket_number')")
    row = cursor.fetchone()
    connection.commit()
    cursor.execute("INSERT INTO ticket VALUES (%s)", row)
    connection.commit()


def publish(connection, cursor):
    cursor.execute("INSERT INTO news DEFAULT VALUES RETURNING id")
    cursor.execute("SELECT pg_notify('news', %s)", (str(cursor.fetchone()[0]),))
    connection.commit()
    time.sleep(0.01)


def show(ids):
    for number in ids:
        print(number, flush=True)


def listen(connection, cursor):
    """After each connect all that is there already, then what is notified."""
    connection.autocommit = True
    cursor.execute("LISTEN news")
    cursor.execute("SELECT id FROM news")
    show(row[0] for row in cursor.fetchall())
    while True:
        select.select([connection], [], [], 1)
        connection.poll()
        show(notification.payload for notification in connection.notifies)
        connection.notifies.clear()


kinds = {"queue": take_job, "invoices": write_invoice, "tickets": draw_ticket, "news": publish, "listener": listen}
while True:
    connection = None
    try:
        connection = psycopg2.connect(conninfo)
        with connection.cursor() as cursor:
            while True:
                kinds[kind](connection, cursor)
    except psycopg2.Error as error:
        print(f"{time.monotonic():.3f} {kind} {error.pgcode} {' '.join(str(error).split())}",
              file=sys.stderr, flush=True)
        time.sleep(0.05)
    finally:
        if connection is not None:
            connection.close()
