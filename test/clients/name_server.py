"""A name server on 127.0.0.1:5353.  It answers from a JSON object of names and IPv4 addresses.

usage: name_server.py FILE
"""
import json
import socket
import struct
import sys
from pathlib import Path

server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 5353))
while True:
    query, client = server.recvfrom(4096)
    end = query.index(0, 12) + 5    # of the question, whose name has one label
    address = json.loads(Path(sys.argv[1]).read_text()).get(query[13:end - 5].decode())
    answer = b""
    if address and query[end - 4:end - 2] == b"\0\1":
        answer = struct.pack("!HHHIH", 0xC00C, 1, 1, 1, 4) + socket.inet_aton(address)
    header = struct.pack("!HHHHH", 0x8180 if address else 0x8183, 1, 1 if answer else 0, 0, 0)
    server.sendto(query[:2] + header + query[12:end] + answer, client)
