"""Delays the packets that arrive in this network namespace, and keeps their order.

Each line of the input sets the delay, in milliseconds, and the end of the input ends the program.
Many kernels of virtual machines lack netem, so this uses a netfilter queue (linux/netfilter/nfnetlink_queue.h).
"""
import collections
import errno
import os
import select
import socket
import struct
import subprocess
import sys
import time

NETLINK_NETFILTER, SOL_NETLINK, NETLINK_NO_ENOBUFS, SO_RCVBUFFORCE = 12, 270, 5, 33
NLM_F_REQUEST, NLMSG_ERROR, NF_ACCEPT = 1, 2, 1
MSG_PACKET, MSG_CONFIG, MSG_VERDICT_BATCH = 0x300, 0x302, 0x303
CFG_CMD, CFG_PARAMS, CFG_QUEUE_MAXLEN, CFG_MASK, CFG_FLAGS, VERDICT_HDR = 1, 2, 3, 4, 5, 2
CMD_BIND, COPY_META, F_GSO = 1, 1, 4


def send(queue, kind, attributes):
    body = bytes(4)     # any protocol family, and queue 0
    for name, value in attributes.items():
        body += struct.pack('HH', 4 + len(value), name) + value + bytes(-len(value) % 4)
    queue.send(struct.pack('IHHII', 16 + len(body), kind, NLM_F_REQUEST, 0, 0) + body)


def open_queue():
    queue = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)
    queue.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 16 << 20)
    queue.setsockopt(SOL_NETLINK, NETLINK_NO_ENOBUFS, 1)
    send(queue, MSG_CONFIG, {CFG_CMD: struct.pack('!BxH', CMD_BIND, 0), CFG_PARAMS: struct.pack('!IB', 0, COPY_META),
                             CFG_QUEUE_MAXLEN: struct.pack('!I', 65536),
                             CFG_MASK: struct.pack('!I', F_GSO), CFG_FLAGS: struct.pack('!I', F_GSO)})
    subprocess.run(['iptables-nft', '-A', 'INPUT', '-i', 'eth0', '-j', 'NFQUEUE', '--queue-num', '0'], check=True)
    return queue


def receive_packet_id(queue):
    """The packet's header is the first attribute of a message, and begins with the id.

    Returns None for the answer to a verdict on packets that are gone: a change of the rules empties the queue.
    """
    message = queue.recv(4096)
    kind, error = struct.unpack_from('4xH10xi', message)
    if (kind, error) == (NLMSG_ERROR, -errno.ENOENT):
        return None
    assert kind == MSG_PACKET, message
    return message[24:28]


def main():
    queue, held, delay = open_queue(), collections.deque(), 0
    print(flush=True)
    while True:
        readable, _, _ = select.select([queue, sys.stdin], [], [],
                                       max(0, held[0][0] - time.monotonic()) if held else None)
        if sys.stdin in readable:
            if not (lines := os.read(sys.stdin.fileno(), 4096).split()):
                return
            delay = float(lines[-1]) / 1000
        if queue in readable and (packet_id := receive_packet_id(queue)):
            held.append((time.monotonic() + delay, packet_id))
        last = None
        while held and held[0][0] <= time.monotonic():
            _, last = held.popleft()
        if last:
            send(queue, MSG_VERDICT_BATCH, {VERDICT_HDR: struct.pack('!I', NF_ACCEPT) + last})


if __name__ == '__main__':
    main()
