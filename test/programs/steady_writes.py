"""steady_writes.py CONNINFO STATEMENT PAUSE FIRST_ID [reconnect]: a client that writes until it gets SIGTERM.

Each attempt runs STATEMENT with a new number in place of {id}, and prints a line.  After an error it
connects again; with "reconnect", after every attempt.  See test/lib/SteadyWrites.pm.
"""

import itertools
import json
import signal
import sys
import time

import psycopg2

RETRY_PAUSE = 0.02

conninfo, statement, pause, first_id, *options = sys.argv[1:]
signals = []
signal.signal(signal.SIGTERM, lambda number, frame: signals.append(number))

connection = None
for number in itertools.count(int(first_id)):
    if signals:
        break
    attempt = {"id": number, "began": time.time()}
    try:
        if connection is None:
            connection = psycopg2.connect(conninfo)
            connection.autocommit = True
        with connection.cursor() as cursor:
            cursor.execute(statement.replace("{id}", str(number)))
            attempt["result"] = cursor.fetchone()[0] if cursor.description else None
    except psycopg2.Error as error:
        attempt["error"] = f"{error.pgcode or '08006'} {error}"
    if connection is not None and ("error" in attempt or "reconnect" in options):
        connection.close()
        connection = None
    attempt["ended"] = time.time()
    print(json.dumps(attempt), flush=True)
    time.sleep(RETRY_PAUSE if "error" in attempt else float(pause))
