"""Checks that a delayed link works again after a partition.  One that stayed cut would look like a hung node."""
import contextlib
import errno
import subprocess
import sys

from network import CAN_PARTITION, Network

# A refusal is an answer, so packets have passed both ways.
_PROBE = 'import socket, sys; s = socket.socket(); s.settimeout({}); sys.exit(s.connect_ex(("{}", 1)))'


def reaches(source, target, seconds):
    probe = subprocess.run([*source.enter, sys.executable, '-c', _PROBE.format(seconds, target.address)])
    return probe.returncode == errno.ECONNREFUSED


def check_partition_of_delayed_link(network):
    near, far = network.add_host(), network.add_host()
    far.drop_packets_from([])
    far.namespace.delay_arrivals(500)
    reaches(near, far, 0.05)
    far.drop_packets_from([])       # the kernel discards the packet that is being delayed
    assert reaches(near, far, 30)


if __name__ == '__main__' and CAN_PARTITION:
    with contextlib.closing(Network()) as network:
        check_partition_of_delayed_link(network)
    print('ok - a delayed link survives a change of the partitions', flush=True)
