"""A consumer on psycopg2 and wal2json, which resumes at the slot's position.

    wal2json_consumer.py CONNINFO SLOT OUTPUT_FILE data_start|nextlsn [OPTION=VALUE ...]

The fourth argument says what it confirms.  See ../consumers.pl for the output.
"""
import json
import re
import select
import sys
import time

import psycopg2.extras

BATCH_SECONDS = 0.3

conninfo, slot, path, confirms, *options = sys.argv[1:]
connection = psycopg2.connect(conninfo, connection_factory=psycopg2.extras.LogicalReplicationConnection)
cursor = connection.cursor()
cursor.start_replication(slot, decode=True, status_interval=1, options=dict(o.split("=") for o in options))


def position_of(message):
    if confirms == "data_start":
        return message.data_start
    high, low = json.loads(message.payload)["nextlsn"].split("/")
    return int(high, 16) << 32 | int(low, 16)


with open(path, "ab", buffering=0) as output:
    while True:
        keys, position = [], 0
        end = time.monotonic() + BATCH_SECONDS
        try:
            while time.monotonic() < end:
                message = cursor.read_message()
                if message is None:
                    select.select([cursor], [], [], max(0, end - time.monotonic()))
                    continue
                keys += re.findall(r"<\d+,\d+>", message.payload)
                position = position_of(message)

            # Tell the server whatever the driver has confirmed by itself, before the batch is stored.
            cursor.send_feedback(force=True)
        finally:
            output.write("".join(key + "\n" for key in keys).encode())
        cursor.send_feedback(flush_lsn=position, force=True)
