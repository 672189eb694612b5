"""One PostgreSQL server: its data directory, its processes and connections to it."""
import contextlib
import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from sessions import first_line

PATIENCE = 90       # seconds after which something hangs, if no fault is in force

# test/run/check-chaos has put a disturbed build and the programs for power cuts here.
BIN = Path(os.environ['CHAOS_BIN'])
PROGRAMS = Path(os.environ['CHAOS_PROGRAMS'])

SETTINGS = """
shared_buffers = 32MB
max_connections = 60
max_prepared_transactions = 1
max_worker_processes = 24
max_wal_size = 128MB
jit = off
deadlock_timeout = 300ms
autovacuum_naptime = 10s
log_checkpoints = off
log_timezone = UTC
log_error_verbosity = verbose
log_line_prefix = '%m [%p] <%b|%a> '
"""


def wait_for(condition, seconds=PATIENCE):
    """The condition's first true value, or None when the time is up."""
    deadline, pause = time.monotonic() + seconds, 0.005
    while not (value := condition()):
        if time.monotonic() > deadline:
            return None
        time.sleep(pause)
        pause = min(2 * pause, 0.5)
    return value


def send_signal(pids, number):
    for pid in pids:
        try:
            os.kill(pid, number)
        except ProcessLookupError:
            pass


def process_state(pid):
    """The state letter and the parent of a process, or ('Z', 0) if it is gone."""
    try:
        state, parent = Path(f'/proc/{pid}/stat').read_text().rsplit(')', 1)[1].split()[:2]
        return state, int(parent)
    except (OSError, IndexError):
        return 'Z', 0


class Server:
    def __init__(self, name, directory, host, journal, settings, can_lose_power=False, disk=None):
        self.name, self.directory, self.host, self.journal = name, directory, host, journal
        self.disk = disk
        self.data, self.log = (disk.directory if disk else directory) / name, directory / f'{name}.log'
        self.settings, self.environment = settings, {'PGPASSFILE': str(directory / f'{name}.pgpass')}
        self.environment['LD_PRELOAD'] = str(PROGRAMS / 'stalling_disk.so')
        self.undo_log = directory / f'{name}.undo' if can_lose_power else None
        self.log.touch()

    def initdb(self):
        template = PROGRAMS / 'template'
        if not template.exists():
            subprocess.run([BIN / 'initdb', '--no-sync', '--auth=trust', '--username=postgres',
                            '--encoding=UTF8', '--locale=C', template], check=True, stdout=subprocess.DEVNULL)
            with open(template / 'pg_hba.conf', 'a') as rules:
                rules.write('host all all 10.213.0.0/24 trust\nhost replication all 10.213.0.0/24 trust\n')
        shutil.rmtree(self.data, ignore_errors=True)
        shutil.copytree(template, self.data)
        self._configure()

    def clone(self, source):
        """Replaces the data by a base backup.  Returns whether that worked."""
        shutil.rmtree(self.data, ignore_errors=True)
        for command in ([BIN / 'pg_basebackup', '--checkpoint=fast', '--no-sync', '-D', self.data,
                         '-d', source.conninfo()],
                        [PROGRAMS / 'quorumctl', 'new-identifier', '-D', self.data]):
            done = subprocess.run(command, capture_output=True, text=True)
            if done.returncode:
                self.journal.trace(f'{command[0].name} for {self.name}: {done.stdout} {done.stderr}')
                return False
        self._configure()
        return True

    def _configure(self):
        with open(self.data / 'postgresql.conf', 'a') as file:
            file.write(f"{SETTINGS}{self.settings}\nlisten_addresses = '{self.host.address}'\n"
                       f"port = {self.host.port}\nunix_socket_directories = '{self.directory}'\n"
                       f"cluster_name = '{self.name}'\nfsync = {'on' if self.undo_log else 'off'}\n")
        self._begin_undo_log()

    def _begin_undo_log(self):
        """What the stopped server has on its disk counts as durable."""
        if self.undo_log:
            self.undo_log.unlink(missing_ok=True)
            subprocess.run([PROGRAMS / 'power_loss', 'make', self.undo_log, '256'], check=True)

    def quorumctl(self, command, *arguments):
        """Runs it as on the node's machine.  Returns None, or else its output.

        A power cut cannot be simulated across a change of the data directory.  So the server must not be
        recording, and restart_recording() must follow.
        """
        if command != 'heal':
            arguments = ('--name', self.name, '--host', self.address(), '--password-file', self.directory / 'peer.pw',
                         *arguments)
        done = subprocess.run([*self.host.enter, PROGRAMS / 'quorumctl', command, '-D', self.data, '--bindir', BIN,
                               '--username', 'postgres', '--log', self.log, *arguments],
                              env=os.environ | self.environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace')
        for line in done.stdout.splitlines():
            self.journal.trace(f'quorumctl {command} on {self.name}: {line}')
        return f'exit code {done.returncode}: {done.stdout}' if done.returncode else None

    def system_identifier(self):
        """quorumctl gives each clone a new one."""
        return (self.data / 'global' / 'pg_control').read_bytes()[:8]

    def restart_recording(self):
        if self.undo_log:
            if not self.shut_down():
                self.journal.report('hang', 'a fast shutdown does not end', self.name, fatal=True)
            self._begin_undo_log()
            self.start()

    # ---- processes

    def start(self, recording=True):
        """A server that can lose power records how to undo its writes."""
        environment = self.environment
        if self.undo_log and recording:
            environment = environment | dict(LD_PRELOAD=f"{environment['LD_PRELOAD']}:{PROGRAMS}/power_loss_shim.so",
                                             POWER_LOSS_LOG=self.undo_log, POWER_LOSS_DATA=self.data)
        command = [*self.host.enter, 'env', *(f'{name}={value}' for name, value in environment.items()),
                   BIN / 'pg_ctl', '--core-files', '-D', self.data, '-l', self.log, '-w', 'start']
        if not wait_for(lambda: self.postmaster() or subprocess.run(command, capture_output=True).returncode == 0,
                        20):
            self.journal.report('crash', 'a server does not start', self.name, fatal=True)

    def shut_down(self):
        """A fast shutdown.  Returns whether it ended in time."""
        postmaster = self.postmaster()
        send_signal([postmaster] if postmaster else [], signal.SIGINT)
        return not postmaster or wait_for(lambda: process_state(postmaster)[0] == 'Z')

    def kill(self):
        postmaster = self.postmaster()
        if not postmaster:
            return
        # The postmaster must not start a process that we do not know of.
        send_signal([postmaster], signal.SIGSTOP)
        wait_for(lambda: process_state(postmaster)[0] in 'TZ')
        pids = [*self.children(), postmaster]
        send_signal(pids, signal.SIGKILL)
        wait_for(lambda: all(process_state(pid)[0] == 'Z' for pid in pids))
        (self.data / 'postmaster.pid').unlink(missing_ok=True)
        (self.directory / f'.s.PGSQL.{self.host.port}.lock').unlink(missing_ok=True)

    def lose_unsynced_writes(self, rng):
        subprocess.run([PROGRAMS / 'power_loss', 'cut', self.undo_log, self.data, rng.choice(['none', 'random']),
                        str(rng.randrange(10 ** 6))], check=True, stdout=subprocess.DEVNULL)

    @contextlib.contextmanager
    def stalled_disk(self, seconds, call, files):
        """See test/programs/stalling_disk.c."""
        rule = Path(f'{self.data}.stall')
        rule.write_text(f'{round(seconds * 1000)} {call} {files}')
        try:
            yield
        finally:
            rule.unlink()

    def postmaster(self):
        try:
            pid = int((self.data / 'postmaster.pid').read_text().split('\n')[0])
            return pid if Path(f'/proc/{pid}/cwd').resolve() == self.data else None
        except (OSError, ValueError):
            return None

    def children(self, pattern=''):
        """The titles of the postmaster's children that match, by pid."""
        postmaster, titles = self.postmaster(), {}
        for pid in sorted(int(entry) for entry in os.listdir('/proc') if entry.isdigit()):
            if postmaster and process_state(pid)[1] == postmaster:
                try:
                    titles[pid] = Path(f'/proc/{pid}/cmdline').read_text().strip('\0 ')
                except OSError:
                    pass
        return {pid: title for pid, title in titles.items() if re.search(pattern, title)}

    # ---- connections

    def address(self):
        return f'{self.host.address}:{self.host.port}'

    def conninfo(self, dbname='postgres'):
        return make_conninfo(host=str(self.directory), port=self.host.port, dbname=dbname, user='postgres')

    def peer_conninfo(self, user='quorum_link'):
        return f'host={self.host.address} port={self.host.port} dbname=postgres user={user}'

    def connect(self, **options):
        options = dict(application_name='driver', connect_timeout=15) | options
        return psycopg.connect(self.conninfo(), autocommit=True, prepare_threshold=None, **options)

    def sql(self, text, seconds=PATIENCE, dbname='postgres', user='postgres'):
        """The rows of the last statement, or [] if it has none."""
        with self.connect(dbname=dbname, user=user, options=f'-c statement_timeout={seconds}s') as connection:
            cursor = connection.execute(text)
            while cursor.nextset():
                pass
            return cursor.fetchall() if cursor.description is not None else []

    def attempt(self, text, seconds=20, dbname='postgres', user='postgres'):
        """The same, but None after an error."""
        try:
            return self.sql(text, seconds, dbname, user)
        except psycopg.Error as error:
            self.journal.trace(f'{self.name} driver: {text} ! {error.sqlstate} {first_line(error)}')
            return None


def stack_trace(*target):
    """Of a core file, or with ('-p', pid) of a process."""
    if not shutil.which('gdb'):
        return '(gdb is not installed)'
    output = subprocess.run(['gdb', '-q', '-batch', '-nx', '-iex', 'set debuginfod enabled off', '-ex', 'bt 100',
                             BIN / 'postgres', *map(str, target)], capture_output=True, text=True).stdout
    return '\n'.join(re.sub(r'0x\w+ in | \(.*\)', '', line) for line in output.splitlines()
                     if line.startswith(('#', 'Core was', 'Program terminated')))
