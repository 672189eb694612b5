"""The oracle that reads the servers' logs: every message is expected, or it is a finding."""
import os
import re
import threading
import time
from datetime import datetime
from pathlib import Path

from cluster import ODD_DATABASE, ODD_OWNER
from servers import stack_trace

_MESSAGE = re.compile(
    r'^(?P<time>\S+ \S+) \S+ \[(?P<pid>\d+)\] <(?P<process>.*?)\|(?P<application>.*?)> '
    r'(?P<level>LOG|WARNING|ERROR|FATAL|PANIC):  (?P<sqlstate>\w{5}): (?P<text>.*)'
    r'(?:\n(?:\t.*|.*> (?:DETAIL|HINT|CONTEXT|LOCATION|STATEMENT|QUERY):.*))*', re.MULTILINE)


def _read_expected():
    lines = (Path(__file__).parent / 'expected_messages.txt').read_text().splitlines()
    return re.compile('|'.join(f'(?:{line})' for line in lines if line and not line.startswith('#')))


EXPECTED = _read_expected()
STATEMENT = 'STATEMENT:  (BEGIN READ WRITE; )?'     # a transaction that is to be prepared comes as one string


def summary_of(message):
    """As in expected_messages.txt: process, level, SQLSTATE, and the text without names and numbers."""
    process = message['process']
    if process in ('client backend', 'walsender'):
        process = 'peer' if message['application'].startswith('pg_quorum ') else process.split()[0]
    text = ' '.join([message['text'], *re.findall('DETAIL: .*', message[0])[:1]])
    text = re.sub(r'\b[0-9A-F]+/[0-9A-F]+\b|\b\d+(\.\d+)*', 'N', re.sub(r'"[^"]*"', '"_"', text))
    # A streaming worker logs an error only when it refuses a transaction.
    if message['level'] == 'ERROR' and (process == 'quorum ahead' or re.search(r'confirming log index \d', message[0])):
        process = 'confirmation'
    if re.search(r'unique constraint "\w+_(ccnew|ccold|i)\d*"', message[0]):
        text += ' that may be invalid'
    if message['sqlstate'] in ('XX000', '58P01'):
        text += ''.join(f' in {function}' for function in re.findall(r'LOCATION:  (\w+)', message[0]))
    if re.search(STATEMENT + r"SELECT nextval\('s\d'\)", message[0]):
        text += ' for a sequence that may be dropped'
    if re.search(STATEMENT + r'ALTER TABLE t\d SET UNLOGGED', message[0]):
        text += ' for SET UNLOGGED'
    if re.search(STATEMENT + '(VACUUM FULL|CLUSTER|REINDEX)', message[0]) and ' chunk number ' in text:
        text += ' for a rebuild'
    if re.search(r'STATEMENT:  SELECT quorum.wait_for\(\d+\); COMMIT', message[0]) and 'a member of' in text:
        text += ' after a commit'
    if re.match(r'invalid page in block \d+ of relation "?\S+_fsm\b', message['text']):
        text += ' of a free space map'
    return f"<{process}> {message['level']} {message['sqlstate']} {text}"


def time_of(message):
    return datetime.fromisoformat(message['time'] + '+00:00').timestamp()


class ServerLogs:
    def __init__(self, cluster):
        self.cluster, self.journal = cluster, cluster.journal
        self.offsets = dict.fromkeys(cluster.nodes, 0)
        self.lock = threading.Lock()
        self.out_of_space = set()   # processes that abort, as PostgreSQL's do when they cannot write WAL
        self.may_dump_core = set()  # their nodes
        self.failed_checkpoints = set()     # nodes whose checkpointer or recovery has found no space
        self.failed_starts = set()  # nodes on which a database worker has found none to start
        self.elections = []         # (time, winner)
        self.timeouts = []          # the times at which a node has changed its role or lost a link
        self.failed_keys = []       # (time, node, message): a local foreign key has failed for a committed transaction
        self.last_refusals = {}     # by node name: the message with which it has last refused to confirm DDL

    def leaders_during(self, began, ended):
        elections = sorted(self.elections, key=lambda election: election[0])
        return ([node for at, node in elections if at < began][-1:]
                + [node for at, node in elections if began <= at <= ended])

    def scan(self):
        with self.lock:
            for node in self.cluster.nodes:
                # First, so that the log explains them all.  An empty one has been examined.
                cores = [core for core in node.data.glob('core*') if core.stat().st_size]
                self._scan_log(node)
                self._scan_cores(node, cores)

    def _scan_log(self, node):
        with open(node.log, 'rb') as log:
            log.seek(self.offsets[node])
            data = log.read()
        data = data[:data.rfind(b'\n') + 1]
        self.offsets[node] += len(data)
        # summary_of() could not tell where a name with quotes ends.
        text = data.decode(errors='replace').replace(ODD_DATABASE, 'app').replace(ODD_OWNER, 'app')
        for trap in re.finditer(r'TRAP: (.*?)(, PID.*)?$', text, re.MULTILINE):
            self.journal.report('crash', trap[1], f'{node.name} {text[trap.start():trap.start() + 3000]}')
        for message in _MESSAGE.finditer(text):
            self._judge(node, message)

    def _remember(self, node, message, summary):
        """Keeps what the bystander, refusals.py and marked_oracles.py need as evidence."""
        if summary.startswith('<confirmation>'):
            self.last_refusals[node.name] = message[0]
        elif event := re.match(r'<quorum consensus> LOG \w+ (?:node "_" is now (\w+)|lost the link)', summary):
            self.timeouts.append(time_of(message))
            if event[1] == 'leader':
                self.elections.append((time_of(message), node))
        elif 'is applied without the actions of local foreign keys' in summary:
            self.failed_keys.append((time_of(message), node, message[0]))

    def _judge(self, node, message):
        summary, detail = summary_of(message), f'{node.name} {message[0]}'
        self._remember(node, message, summary)
        aborted = re.search(r'\(PID (\d+)\) was terminated by signal 6:', message['text'])
        if aborted and aborted[1] in self.out_of_space:
            return
        if node.disk and (message['level'], message['sqlstate']) == ('PANIC', '53100'):
            self.out_of_space.add(message['pid'])
            self.may_dump_core.add(node)
        if node.disk and re.match(r'<(checkpointer|startup)> \w+ 53100', summary):
            self.failed_checkpoints.add(node)
        if node.disk and summary.startswith('<quorum database worker> FATAL XX000 could not write init file'):
            self.failed_starts.add(node)
        if re.search('terminated by signal (?!9:|15:)', message['text']):
            self.journal.report('crash', message['text'], detail)
        elif 'copying the replicated tables' in summary and node not in self.cluster.may_copy:
            self.journal.report('stop', 'a resync that nobody asked for', detail)
        elif not (EXPECTED.match(summary)
                  or node in self.failed_checkpoints and EXPECTED.match(f'failed checkpoint {summary}')
                  or node in self.failed_starts and EXPECTED.match(f'failed start {summary}')
                  or self.cluster.damaged and EXPECTED.match(f'lost row {summary}')
                  or self._misses_lost_row(node, summary, detail)
                  or node in self.cluster.may_copy and EXPECTED.match(f'copy {summary}')
                  or node in self.cluster.blocked and EXPECTED.match(f'blocked {summary}')
                  or self.cluster.layout.few_workers and EXPECTED.match(f'few workers {summary}')):
            self.journal.report('log', summary, detail, fatal='is quarantined' in summary)

    def _misses_lost_row(self, node, summary, detail):
        """A write can reach the row that the test has taken from this node before a check does."""
        keys = self.cluster.damaged.get(node)
        return (keys and EXPECTED.match(f'own lost row {summary}')
                and all(int(key) in keys for key in re.findall(r'Key \(id\)=\((\d+)\)', detail)))

    def _scan_cores(self, node, cores):
        for core in cores:
            # A server that syncs its directory after the crash complains of a file that vanishes, so this stays.
            kept = node.data.parent / f'{node.name}.core'
            os.link(core, kept)
            size = -1
            while size != kept.stat().st_size:      # the kernel may still be writing it
                size = kept.stat().st_size
                time.sleep(1)
            trace = stack_trace(kept)
            os.truncate(kept, 0)
            kept.unlink()
            if 'signal SIGQUIT' in trace:
                continue        # after a crash the postmaster sends that to a backend's children too, such as pg_dump
            frames = [name for name in re.findall(r'^#\d+\s+(\w+)', trace, re.MULTILINE)
                      if not re.match('_|abort|raise|Exceptional', name)]
            if node in self.may_dump_core and (len(frames) < 2 or 'errfinish' in frames):
                continue        # of that PANIC, or cut short by the full disk; other crashes show in the log too
            self.journal.report('crash', 'core in ' + ' < '.join(frames[:4]), f'{node.name}\n{trace}')
