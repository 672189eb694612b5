"""A network namespace for each node, joined by a bridge, so that links can be cut or delayed.

Clients use Unix sockets, which no cut affects.  Without the right to make namespaces, all nodes
listen on loopback and there are no partitions or delays.
"""
import collections
import os
import socket
import subprocess
import sys
from pathlib import Path

CAN_PARTITION = os.environ.get('QUORUM_NAMESPACES') == 'yes'

_recent_ports = collections.deque(maxlen=100)     # more than one seed uses


class Namespace:
    """It lives as long as a process that reads from a pipe of ours."""

    def __init__(self):
        self.holder = subprocess.Popen(['unshare', '--net', 'sh', '-c', 'echo; exec cat'],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.holder.stdout.readline()
        self.enter = ['nsenter', f'--net=/proc/{self.holder.pid}/ns/net']
        self.ip('link set lo up')
        self.delayer = None

    def ip(self, *commands):
        subprocess.run([*self.enter, 'ip', '-batch', '-'], input='\n'.join(commands), text=True, check=True)

    def delay_arrivals(self, milliseconds):
        if not self.delayer:
            self.delayer = subprocess.Popen([*self.enter, sys.executable, Path(__file__).with_name('delay_packets.py')],
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            if not self.delayer.stdout.readline():
                raise RuntimeError('delay_packets.py has not started; it needs iptables and the target NFQUEUE')
        print(milliseconds, file=self.delayer.stdin, flush=True)

    def close(self):
        for process in filter(None, [self.delayer, self.holder]):
            process.kill()
            process.communicate()


def _free_port():
    """A server in another namespace leaves its port free here, but the port also names its Unix socket."""
    while True:
        with socket.socket() as probe:
            probe.bind(('127.0.0.1', 0))
            port = probe.getsockname()[1]
        if port not in _recent_ports:
            _recent_ports.append(port)
            return port


class Host:
    def __init__(self, address='127.0.0.1', namespace=None):
        self.address, self.namespace = address, namespace
        self.enter = namespace.enter if namespace else []
        self.port = _free_port()

    def drop_packets_from(self, hosts):
        drops = ''.join(f'ip saddr {host.address} drop\n' for host in hosts)
        rules = ('table inet cuts {}\ndelete table inet cuts\ntable inet cuts {\nchain arriving {\n'
                 f'type filter hook input priority 0; policy accept;\n{drops}}}\n}}\n')
        subprocess.run([*self.enter, 'nft', '-f', '-'], input=rules, text=True, check=True)


class Network:
    def __init__(self):
        self.namespaces = []
        if CAN_PARTITION:
            self.namespaces.append(Namespace())
            self.namespaces[0].ip('link add hub type bridge', 'link set hub up')

    def add_host(self):
        if not CAN_PARTITION:
            return Host()
        number, namespace = len(self.namespaces), Namespace()
        self.namespaces.append(namespace)
        self.namespaces[0].ip(f'link add port{number} type veth peer name eth0 netns {namespace.holder.pid}',
                              f'link set port{number} master hub up')
        namespace.ip(f'address add 10.213.0.{number}/24 dev eth0', 'link set eth0 up')
        return Host(f'10.213.0.{number}', namespace)

    def delayer_pids(self):
        return [namespace.delayer.pid for namespace in self.namespaces if namespace.delayer]

    def close(self):
        for namespace in self.namespaces:
            namespace.close()
