"""The table of faults.  A feature is not done until its faults are here.

Each fault ends by itself: when its function returns, all servers run and all links work.
"""
import contextlib
import random
import re
import signal
import threading
import time
from dataclasses import dataclass
from typing import Callable

import psycopg

from cluster import PEER_ROLES
from network import CAN_PARTITION
from oracles import IN_DOUBT
from servers import send_signal, wait_for
from statements import KINDS, READS, STANDALONE, draw_values, fill
from workload import Release


@dataclass
class Fault:
    strike: Callable
    interval: float         # the longest pause before it, in seconds
    fits: Callable          # whether a layout allows it
    changes_members: bool


FAULTS = {}

# They need more than an id, may be renamed, or have local rows.
_MUST_KEEP_ROWS = {'acct', 'part', 'part1', 't0', 't1', 'bill', 'own'}

_END_LOCK_HOLDER = """
    SET quorum.read_consistency = 'local';
    SELECT pg_terminate_backend(pid)
    FROM (SELECT pid FROM pg_locks JOIN pg_stat_activity USING (pid)
          WHERE granted AND (database, relation) IN (SELECT database, relation FROM pg_locks WHERE NOT granted)
            AND (backend_type ^@ 'quorum ' OR application_name ^@ 'pg_quorum ')
          ORDER BY random() LIMIT 1) one"""


# PostgreSQL does not try to compress a value whose first kilobyte has no repetition.
_ADD_BALLAST = """
    INSERT INTO ballast SELECT g, noise || repeat('x', 500000)
    FROM generate_series(1, 8) g,
         (SELECT string_agg(chr(65 + i / 26) || chr(97 + i % 26), '') noise FROM generate_series(0, 675) i) prefix
    ON CONFLICT (id) DO UPDATE SET v = excluded.v || random()"""

# Of 4 MB each.  A leader has the last 32 MB of the log in memory, and sends those even after compaction.
_BALLASTS_BEYOND_MEMORY = 10

_SMALL_WRITE = "INSERT INTO ballast (id, v) VALUES (0, '') ON CONFLICT (id) DO UPDATE SET v = random()"

_WRITE_BOTH_HALVES = """
    DO $$BEGIN FOR i IN 1 .. 20 LOOP
        WITH new AS (INSERT INTO shared_half VALUES (gen_random_uuid()) RETURNING id) INSERT INTO local_half TABLE new;
        COMMIT;
    END LOOP; END$$"""

_LONE_HALVES = 'SELECT s.id, l.id FROM shared_half s FULL JOIN local_half l USING (id) WHERE (s.id = l.id) IS NULL'

_LOCAL_READ = "SET quorum.read_consistency = 'local';"

_SHORT_RETENTION = {'quorum.log_keep_size': '16MB', 'quorum.log_retention_size': '32MB'}


def fault(interval=8, fits=lambda layout: not layout.plain, changes_members=False):
    def register(function):
        FAULTS[function.__name__.replace('_', '-')] = Fault(function, interval, fits, changes_members)
        return function
    return register


class Nemesis:
    def __init__(self, episode, seed):
        self.episode, self.cluster, self.journal = episode, episode.cluster, episode.journal
        self.rng = random.Random(seed)
        self.job = None         # a join or a repair, which goes on beside other faults

    def run(self):
        while self.episode.plan.faults:
            name = self.rng.choice(self.episode.plan.faults)
            if self.episode.faults_ended.wait(self.rng.random() * FAULTS[name].interval):
                break
            if FAULTS[name].changes_members and self.job and self.job.is_alive():
                continue
            node = self.rng.choice(self.cluster.nodes)
            self.journal.trace(f'FAULT {name} {node.name}')
            self.journal.counts[name] += 1
            with self.episode.outages.fault(name, node):
                FAULTS[name].strike(self, node)
        if self.job:
            self.job.join()

    def start_job(self, function, *arguments):
        self.job = threading.Thread(name=function.__name__.strip('_'), target=function, args=arguments, daemon=True)
        self.job.start()
        self.episode.outages.note_job(self.job)

    def insist(self, step):
        """Disturbances may defeat any number of attempts, so the time counts from the episode's end."""
        while not wait_for(step, 1):
            if self.episode.is_overdue():
                return False
        return True

    def pause(self, *seconds):
        time.sleep(self.rng.choice(seconds))

    def one_process(self, node, pattern):
        titles = node.children(pattern)
        pids = self.rng.sample(list(titles), min(1, len(titles)))
        self.journal.trace(f'FAULT hits {[(pid, titles[pid]) for pid in pids]}')
        return pids

    def signal_clients(self, function):
        for _ in range(5):
            self.rng.choice(self.cluster.data_nodes).attempt(
                f"SELECT {function}(pid) FROM (SELECT pid FROM pg_stat_activity WHERE application_name = 'chaos' "
                "AND state = 'active' ORDER BY random() LIMIT 1) one", 5)

    def freeze(self, pids, *seconds):
        try:
            send_signal(pids, signal.SIGSTOP)
            self.pause(*seconds)
        finally:
            send_signal(pids, signal.SIGCONT)

    def leader_other_than(self, node):
        leader = self.cluster.leader()
        return leader if leader is not node else None

    def may_lose_data(self, node):
        """The first node keeps the history of the change stream."""
        return node is not self.cluster.nodes[0] or not self.cluster.layout.slots

    def replace_node(self, node, make_server):
        """Removes a follower.  It joins again in the background, while other faults go on."""
        leader = self.leader_other_than(node)
        if not leader or not self.may_lose_data(node):
            return
        if leader.attempt(f"SELECT quorum.remove_node('{node.name}')") is None and not self._was_removed(node):
            return
        self.cluster.may_copy.add(node)
        node.kill()
        self.episode.logs.scan()
        self.start_job(self._join, node, make_server)

    def _was_removed(self, node):
        """After an error, only a removal that is repeated until it ends leaves no doubt."""
        def is_gone():
            leader = self.cluster.leader()
            if leader and leader is not node:
                leader.attempt(f"SELECT quorum.remove_node('{node.name}')")
                return leader.attempt(f"SELECT FROM quorum.nodes WHERE node_name = '{node.name}'") == []
            return leader and 'leads'
        return wait_for(is_gone) is True

    def _join(self, node, make_server):
        others = [other for other in self.cluster.data_nodes if other is not node]
        rng, errors = random.Random(self.journal.seed), []

        def has_joined():
            errors.append(self.cluster.try_join(node, rng.choice(others)))
            return errors[-1] is None

        if not (self.insist(lambda: make_server(rng.choice(others))) and self.insist(has_joined)
                and self.insist(lambda: self.cluster.finish_join(node))):
            self.journal.report('hang', f'a node cannot join: {errors[-1:]}', errors, fatal=True)


@fault(interval=1.5, fits=lambda layout: True)
def cancel(nemesis, node):
    nemesis.signal_clients('pg_cancel_backend')


@fault(interval=1.5, fits=lambda layout: True)
def terminate(nemesis, node):
    nemesis.signal_clients('pg_terminate_backend')


@fault(interval=1.5)
def freeze_process(nemesis, node):
    nemesis.freeze(nemesis.one_process(node, ': quorum|parallel worker|: app '), 0.05, 0.3, 1, 2.5)


@fault()
def freeze_node(nemesis, node):
    nemesis.freeze(list(node.children()), 0.3, 1, 2.5, 7)


@fault()
def end_worker(nemesis, node):
    send_signal(nemesis.one_process(node, ': quorum [a-z]|parallel worker|logical replication (apply )?worker'),
                signal.SIGTERM)


@fault(interval=1.5)
def end_lock_holder(nemesis, node):
    """Ends a process of pg_quorum that has a lock on a contended table.  Chance alone seldom hits that moment."""
    wait_for(lambda: node.attempt(_END_LOCK_HOLDER, 5), 2)


@fault(changes_members=True)
def crash(nemesis, node):
    """One process is killed, at a random place in pg_quorum or anywhere, and the server restarts."""
    if nemesis.rng.random() < 0.3:
        send_signal(nemesis.one_process(node, ': (quorum|app)'), signal.SIGKILL)
    else:
        nemesis.episode.disturb(node, 'crash')
    nemesis.pause(2.5)


@fault(changes_members=True)
def kill(nemesis, node):
    node.kill()
    nemesis.pause(0, 1, 4)
    node.start()


@fault(changes_members=True)
def miss_release(nemesis, node):
    """The node confirms none of these migrations, and must apply them all."""
    node.kill()
    Release(nemesis.episode, nemesis.rng.random()).run()
    node.start()


@fault(changes_members=True)
def outlast_retention(nemesis, node):
    """The node stays away until the others have removed the log that it needs, with migrations in it."""
    cluster = nemesis.cluster
    others = [other for other in cluster.nodes if other is not node]
    if node not in cluster.data_nodes or not nemesis.may_lose_data(node):
        return

    def configure(values):
        for other in others:
            for statement in [*(f'ALTER SYSTEM SET {name} = {value}' for name, value in values.items()),
                              'SELECT pg_reload_conf()']:
                nemesis.insist(lambda: other.attempt(statement) is not None)

    def ask_others(query):
        return [(other.attempt(query, 5) or [(None,)])[0][0] or 0 for other in others]

    def is_log_removed():
        nonlocal ballasts
        if leader := cluster.leader():
            ballasts += leader.attempt(_ADD_BALLAST, 20, cluster.database) is not None
        return (ballasts >= _BALLASTS_BEYOND_MEMORY
                and min(ask_others('SELECT first_held_index FROM quorum.stats')) > needed_index)

    cluster.may_copy.add(node)
    node.kill()
    configure({name: f"'{value}'" for name, value in _SHORT_RETENTION.items()})
    Release(nemesis.episode, nemesis.rng.random()).run()
    needed_index, ballasts = max(ask_others('SELECT chosen_index FROM quorum.status')), 0
    has_outlasted = bool(wait_for(is_log_removed, 30))
    nemesis.journal.counts['absences beyond the retention'] += has_outlasted
    configure(dict.fromkeys(_SHORT_RETENTION, 'DEFAULT'))
    if has_outlasted and cluster.layout.setup == 'server':
        with open(node.data / 'postgresql.auto.conf', 'a') as settings:
            settings.write('quorum.resync_by_clone = on\n')
        node.start(recording=False)
        nemesis.start_job(_heal, nemesis, node)
    else:
        node.start()


def has_only_own_rows(refusal):
    """In the set-up server, a node has nothing of its own but the rows that keep_rows_local('own') has left it."""
    return bool(re.search(r'only this node has table public\.own \(keep_rows_local\(\) was called\)[^,\n]*$',
                          refusal, re.MULTILINE))


def _heal(nemesis, node):
    """Calls quorumctl heal as a timer would.  While other faults make it refuse, the node tries a logical copy."""
    errors, old_identifier = [], node.system_identifier()

    def is_back():
        errors.append(node.quorumctl('heal'))
        if 'only this node has' in (errors[-1] or '') and not has_only_own_rows(errors[-1]):
            nemesis.journal.report('local', 'heal finds local data on a node that has none', errors[-1])
        return (errors[-1] is None and not (node.data / 'pgsql_tmp_heal').exists()
                and node.attempt('SELECT FROM ledger LIMIT 1', 5, nemesis.cluster.database) is not None
                and node.attempt('ALTER SYSTEM RESET quorum.resync_by_clone') is not None
                and node.attempt('SELECT pg_reload_conf()'))

    if not nemesis.insist(is_back):
        return nemesis.journal.report('hang', 'a node does not heal', errors[-3:], fatal=True)
    is_clone = node.system_identifier() != old_identifier
    nemesis.journal.counts['heals by a clone' if is_clone else 'heals without a clone'] += 1
    node.restart_recording()


@fault(changes_members=True, fits=lambda layout: layout.setup == 'marked')
def block_migration(nemesis, node):
    """While the node is down, a column that its view uses is dropped.  It must keep the view, say so and wait."""
    cluster, view = nemesis.cluster, f'site.local_{node.name}_spare'
    other = nemesis.rng.choice([each for each in cluster.nodes if each is not node])

    def run(server, text):
        return nemesis.insist(lambda: server.attempt(text) is not None)

    def has_view():
        return node.attempt(f"{_LOCAL_READ} SELECT to_regclass('{view}') IS NOT NULL", 5) != [(False,)]

    def is_reported():
        return node.attempt(f"SELECT FROM quorum.problems WHERE node_name = '{node.name}' "
                            "AND problem = 'local_object_blocks'", 5)

    def resync_past_it():
        if not has_view():
            return True
        node.attempt('SELECT quorum.resync(drop_local_objects => true)')
        if has_view():      # if referenced rows have changed too, one call must have both options
            cluster.key_operator.resync(node, drops_local_objects=True)

    cluster.blocked.add(node)
    if not (run(other, 'ALTER TABLE ballast ADD IF NOT EXISTS spare int')
            and run(node, f'SELECT FROM ballast LIMIT 0; CREATE OR REPLACE VIEW {view} AS SELECT spare FROM ballast')):
        return nemesis.episode.oracles.hang('a column and a view of it cannot be added', node.name)
    drop = 'ALTER TABLE ballast DROP IF EXISTS spare' + nemesis.rng.choice(['', ' CASCADE'])
    other.attempt(drop)     # refused, unless another fault keeps the node from being asked
    node.kill()
    is_dropped = run(other, drop)
    node.start()
    if not (is_dropped and nemesis.insist(lambda: is_reported() or not has_view())):
        return nemesis.episode.oracles.hang('a view blocks a migration, and no problem is reported', node.name)
    if not has_view():
        nemesis.journal.report('local', 'a migration has dropped a view that its origin lacks', node.name)
    elif nemesis.rng.random() < 0.5:
        run(node, f'{_LOCAL_READ} DROP VIEW IF EXISTS {view}')
    else:
        cluster.may_copy.add(node)
        nemesis.start_job(lambda: nemesis.insist(resync_past_it))


def _upgrade_suspended_tables(nemesis, absent):
    """Each server changes its own copy of a table.  The absent ones miss the resumption, and must then wait."""
    cluster, rng = nemesis.cluster, nemesis.rng
    present = [each for each in cluster.nodes if each not in absent]
    version = rng.randrange(10 ** 6)
    upgrade = f"""SET quorum.ddl = 'local';
        INSERT INTO ballast (id, v) VALUES (-1, '{version}') ON CONFLICT (id) DO UPDATE SET v = excluded.v"""

    def state(server):
        return server.attempt(f"{_LOCAL_READ} SELECT state FROM quorum.tables WHERE table_name = 'ballast'", 5)

    def reaches(server, wanted, text):
        """A call with an unknown outcome is repeated only if it has had no effect."""
        def step():
            if state(server) == [(wanted,)]:
                return True
            server.attempt(text)
        return nemesis.insist(step)

    def is_upgraded(server):
        return nemesis.insist(lambda: state(server) == [('suspended',)] and server.attempt(upgrade) is not None)

    def waits(server):
        return server.attempt(
            f"SELECT FROM quorum.problems WHERE node_name = '{server.name}' AND problem = 'not_upgraded'", 5)

    def is_active(server):
        """A disturbance can make any server miss the resumption."""
        if waits(server):
            cluster.may_copy.add(server)
            server.attempt('SELECT quorum.resume_tables()')
        return state(server) == [('active',)]

    for each in absent:
        cluster.blocked.add(each)
        each.kill()
    is_resumed = (reaches(rng.choice(present), 'suspended', 'SELECT quorum.suspend_tables()')
                  and all(is_upgraded(each) for each in present)
                  and reaches(rng.choice(present), 'active', 'SELECT quorum.resume_tables()'))
    for each in absent:
        each.start()
    if not (is_resumed and all(nemesis.insist(lambda: waits(each)) and is_upgraded(each) for each in absent)
            and nemesis.insist(lambda: all(is_active(each) for each in cluster.nodes))):
        nemesis.episode.oracles.hang('the tables cannot be suspended, upgraded and resumed',
                                     [each.name for each in absent])


@fault(changes_members=True, fits=lambda layout: layout.setup == 'marked')
def suspend(nemesis, node):
    _upgrade_suspended_tables(nemesis, [])


@fault(changes_members=True, fits=lambda layout: layout.setup == 'marked')
def miss_resumption(nemesis, node):
    _upgrade_suspended_tables(nemesis, [node])


@fault(fits=lambda layout: layout.setup == 'marked')
def long_report(nemesis, node):
    """Keeps two tables beyond the grace period, and then needs a third.  Migrations wait, and must not hang."""
    first, last = nemesis.rng.choices(nemesis.episode.plan.tables, k=2)
    node.attempt(f'LOCK {first}, site.orders IN ACCESS SHARE MODE; SELECT pg_sleep(3); SELECT count(*) FROM {last}')


@fault(changes_members=True, fits=lambda layout: layout.power_cuts)
def power_cut(nemesis, node):
    nodes = nemesis.rng.choice([[node], nemesis.cluster.nodes])
    for node in nodes:
        send_signal(list(node.children()), signal.SIGSTOP)
    for node in nodes:
        node.kill()
        node.lose_unsynced_writes(nemesis.rng)
    nemesis.pause(0, 1, 3)
    for node in nodes:
        node.start()


@fault(changes_members=True)
def restart(nemesis, node):
    if not node.shut_down():
        nemesis.episode.oracles.hang('a fast shutdown does not end', node.name)
        node.kill()
    nemesis.pause(0, 1, 3)
    node.start()


@fault(changes_members=True, fits=lambda layout: layout.setup == 'server')
def interrupt_commits(nemesis, node):
    """Stops the leader while it commits rows of a replicated and a local table together.

    The tables exist only meanwhile, because quorumctl rebuilds no node that has local rows.  With marked tables,
    the ordinary clients write such transactions.
    """
    cluster, has_ended = nemesis.cluster, threading.Event()

    def run_on_leader(text):
        return nemesis.insist(lambda: (leader := cluster.leader()) and leader.attempt(text) is not None)

    def write(server):
        while not has_ended.is_set():
            with contextlib.suppress(psycopg.Error), server.connect(options='-c statement_timeout=20s') as connection:
                while not has_ended.is_set():
                    connection.execute(_WRITE_BOTH_HALVES)
                    nemesis.journal.counts['mixed commits'] += 20
            has_ended.wait(0.2)

    def is_judged():
        if node.attempt(IN_DOUBT) != [] or (rows := node.attempt(_LONE_HALVES)) is None:
            return False
        if rows:
            nemesis.journal.report('local', 'a transaction has committed only one of its two rows', (node.name, rows))
        return True

    run_on_leader('DROP TABLE IF EXISTS shared_half, local_half; CREATE TABLE shared_half (id uuid PRIMARY KEY);'
                  'CREATE TABLE local_half (id uuid PRIMARY KEY)')
    run_on_leader("SELECT quorum.keep_rows_local('local_half')")
    node = cluster.leader() or node
    writers = [threading.Thread(name='mixed', target=write, args=(node,), daemon=True) for _ in range(4)]
    for writer in writers:
        writer.start()
    nemesis.pause(0.5, 1, 2)
    stop = nemesis.rng.choice([kill, kill, restart] + [power_cut] * cluster.layout.power_cuts)
    stop(nemesis, node)
    has_ended.set()
    for writer in writers:
        writer.join()
    if not nemesis.insist(is_judged):
        nemesis.episode.oracles.hang('a transaction stays in doubt', node.name)
    run_on_leader('DROP TABLE IF EXISTS shared_half, local_half')


@fault(changes_members=True, fits=lambda layout: layout.own_disks)
def full_disk(nemesis, node):
    """After about 6 s a leader switches over.  PostgreSQL stops for good if its recovery finds no space."""
    node.disk.shrink(nemesis.rng.choice([0, 64, 512]) * 1024)
    try:
        nemesis.pause(1, 4, 9)
    finally:
        node.disk.restore()
    wait_for(lambda: node.start() or node.attempt('SELECT', 5) is not None or nemesis.journal.is_fatal)


def _stall_disk(nemesis, node, seconds):
    """Delays each write or sync of the WAL, the journal or all files.  Writes must resume without that disk."""
    cluster, began = nemesis.cluster, time.time()
    others = [other for other in cluster.data_nodes if other is not node]
    files = nemesis.rng.choice(['/pg_wal/', '/segment_', '/'])
    call = nemesis.rng.choice(['write', 'sync']) if cluster.layout.power_cuts else 'write'

    def successor_writes():
        return any(other.attempt("SELECT role = 'leader' FROM quorum.status", 5) == [(True,)]
                   and other.attempt(_SMALL_WRITE, 5, cluster.database) is not None for other in others)

    def log_grows():
        """Commits do not flush the WAL, so they succeed as long as its buffers have room."""
        query = 'SELECT chosen_index FROM quorum.status'
        before = others[0].attempt(query, 5)
        return files == '/pg_wal/' and wait_for(lambda: others[0].attempt(query, 5) != before, 8)

    def others_were_hit():
        return any(outage.node is not node for outage in nemesis.episode.outages.during(began, time.time()))

    leads = cluster.leader() is node
    nemesis.journal.trace(f'FAULT delays each {call} of {files}')
    with node.stalled_disk(seconds, call, files):
        if not leads:
            return nemesis.pause(3, 9)
        if wait_for(successor_writes, 45):
            nemesis.journal.counts['failovers from a stalled disk'] += 1
            return nemesis.pause(0, 3)
        is_excused = log_grows() or others_were_hit()
    if not is_excused:
        nemesis.journal.report('hang', "writes do not resume while the leader's disk stalls", (node.name, call, files))


@fault(changes_members=True)
def hanging_disk(nemesis, node):
    _stall_disk(nemesis, node, 3600)


@fault(changes_members=True)
def crawling_disk(nemesis, node):
    _stall_disk(nemesis, node, 4)


@fault(interval=4)
def slow_holder(nemesis, node):
    """A follower's journal keeps up, but is late with each entry.  If the follower holds a lease, it loses that."""
    def holds_lease():
        return leader.attempt(f"SELECT holds_lease FROM quorum.nodes WHERE node_name = '{node.name}'", 5) == [(True,)]

    def write_and_look():
        leader.attempt(_SMALL_WRITE, 5, nemesis.cluster.database)
        return not holds_lease()

    leader = nemesis.leader_other_than(node)
    if not leader or not wait_for(holds_lease, 1):
        return
    with node.stalled_disk(nemesis.rng.choice([0.1, 0.15]), 'write', '/segment_'):
        nemesis.journal.counts['leases lost by slow holders'] += bool(wait_for(write_and_look, 5))
        nemesis.pause(0.5, 3)


@fault(fits=lambda layout: CAN_PARTITION and not layout.plain)
def partition(nemesis, node):
    """The node loses one link or both, in one direction or both."""
    rng = nemesis.rng
    others = rng.sample([other.host for other in nemesis.cluster.nodes if other is not node], rng.choice([1, 2, 2]))
    hears, is_heard = rng.choice([(False, False), (False, False), (True, False), (False, True)])
    node.host.drop_packets_from([] if hears else others)
    for host in others:
        host.drop_packets_from([] if is_heard else [node.host])
    nemesis.pause(0.5, 3, 7)
    for host in [node.host, *others]:
        host.drop_packets_from([])


@fault(interval=1.5, fits=lambda layout: CAN_PARTITION and not layout.plain)
def delay_links(nemesis, node):
    """Each node gets the distance of a rack, a zone or a region.  That stays, so the other faults meet it."""
    delays = [nemesis.rng.choice([0, 1, 5, 15, 40]) for _ in nemesis.cluster.nodes]
    nemesis.journal.trace(f'FAULT delays the packets to each node by {delays} ms')
    for each, delay in zip(nemesis.cluster.nodes, delays):
        each.host.namespace.delay_arrivals(delay)


@fault(changes_members=True)
def switchover(nemesis, node):
    if leader := nemesis.leader_other_than(node):
        leader.attempt(f"SELECT quorum.transfer_leadership('{node.name}')")


@fault(interval=3)
def follower_lease(nemesis, node):
    """The setting stays, so the other faults meet holders in every set-up."""
    node.attempt(f"ALTER SYSTEM SET quorum.follower_lease = {nemesis.rng.choice(['on', 'on', 'off', 'auto'])}", 5)
    node.attempt('SELECT pg_reload_conf()', 5)


@fault(changes_members=True, fits=lambda layout: layout.setup == 'other' and not (layout.plain or layout.instance))
def write_mode(nemesis, node):
    cluster = nemesis.cluster
    if leader := cluster.leader():
        cluster.has_changed_writes = True
        cluster.writes = 'any' if cluster.writes == 'leader' else 'leader'
        leader.attempt(f"SELECT quorum.set_writes('{cluster.writes}')")


@fault(changes_members=True)
def resync(nemesis, node):
    if node in nemesis.cluster.data_nodes and nemesis.leader_other_than(node) and nemesis.may_lose_data(node):
        nemesis.cluster.may_copy.add(node)
        setup = nemesis.cluster.layout.setup
        result = node.attempt(f"SELECT quorum.resync(drop_local_objects => {setup == 'other'})")
        if result is None and setup == 'marked':
            nemesis.cluster.key_operator.resync(node)


@fault(changes_members=True, fits=lambda layout: layout.setup == 'server')
def rebuild(nemesis, node):
    """quorumctl join --rebuild, which is repeated whenever another fault has interrupted it."""
    cluster, rng, errors = nemesis.cluster, random.Random(nemesis.rng.random()), []
    others = [other for other in cluster.nodes if other is not node]

    def has_joined():
        has_own_rows = any(map(has_only_own_rows, errors))
        errors.append(cluster.join_clone(node, rng.choice(others), '--rebuild',
                                         *(['--delete-local-data'] if has_own_rows else [])))
        return errors[-1] is None

    def join():
        if nemesis.insist(has_joined):
            node.restart_recording()
        else:
            nemesis.journal.report('hang', f'a node cannot be rebuilt: {errors[-1][-200:]}', errors[-3:], fatal=True)

    if nemesis.leader_other_than(node):
        node.kill()
        nemesis.episode.logs.scan()
        nemesis.start_job(join)


@fault(changes_members=True, fits=lambda layout: not layout.plain and layout.setup != 'server')
def rejoin_empty(nemesis, node):
    def make_server(source):
        nemesis.cluster.install(node)
        return True

    nemesis.replace_node(node, make_server)


@fault(changes_members=True, fits=lambda layout: not layout.plain and layout.setup == 'other')
def rejoin_from_backup(nemesis, node):
    def make_server(source):
        if source.attempt(f"SELECT quorum.hold_log('{node.name}')") is None or not node.clone(source):
            return False
        nemesis.cluster.clones.add(node)
        (node.data / 'quorumctl.joining').touch()       # as quorumctl does, so that no client reads stale rows
        node.start()
        Release(nemesis.episode, nemesis.rng.random()).run()
        return True

    if node in nemesis.cluster.data_nodes:
        nemesis.replace_node(node, make_server)


@fault(changes_members=True, fits=lambda layout: layout.setup != 'server' and not (layout.plain or layout.instance))
def rejoin_in_place(nemesis, node):
    """The clients stay connected, and the call is repeated whenever another fault has interrupted it."""
    cluster = nemesis.cluster

    def has_rejoined():
        leader = nemesis.leader_other_than(node)
        return cluster.leader() is node or leader and cluster.try_rejoin(node, leader)

    def rejoin():
        if not nemesis.insist(has_rejoined):
            nemesis.journal.report('hang', f'{node.name} cannot rejoin', [], fatal=True)

    if node in cluster.data_nodes and nemesis.leader_other_than(node) and nemesis.may_lose_data(node):
        cluster.may_copy.add(node)
        nemesis.start_job(rejoin)


@fault(fits=lambda layout: not layout.plain and layout.setup != 'server')
def peer_role(nemesis, node):
    """What quorumctl rotate-password does in SQL: a new password, and new links with that role."""
    role = nemesis.rng.choice(PEER_ROLES)
    if leader := nemesis.cluster.leader():
        leader.attempt(f"ALTER ROLE {role} PASSWORD '{nemesis.rng.random()}'")
        leader.attempt(f"SELECT quorum.alter_node('{node.name}', '{node.peer_conninfo(role)}')")


@fault(interval=1.5, changes_members=True)      # a base backup would inherit the transaction
def two_phase_commit(nemesis, node):
    """Refused unless it is local.  If not, it holds locks that nobody can take away, and then commits."""
    rng, plan, database = nemesis.rng, nemesis.episode.plan, nemesis.cluster.database
    if node not in nemesis.cluster.data_nodes:
        return
    kinds = [KINDS[name].statements for name in plan.rows + plan.ddl if name not in STANDALONE]
    kinds = rng.choice([[*kinds, READS], [KINDS['local-rows'].statements]])
    template = rng.choice([each for each in rng.choice(kinds) if not each.startswith('COPY')])
    work = '; '.join(statement.text for statement in fill(template, draw_values(rng, plan.tables, node.name)))
    if node.attempt(f"BEGIN READ WRITE; {work}; PREPARE TRANSACTION 'p'", 2, database,
                    nemesis.cluster.owner) is not None:
        nemesis.journal.counts['prepared transactions'] += 1
        nemesis.pause(0.1, 1, 4)

    def has_ended():
        prepared = node.attempt(f"{_LOCAL_READ} SELECT FROM pg_prepared_xacts WHERE gid = 'p'", 5, database)
        if prepared:
            node.attempt("COMMIT PREPARED 'p'", 5, database)
        return prepared == []

    if not wait_for(has_ended):
        nemesis.episode.oracles.hang('a prepared transaction cannot be ended', node.name)


@fault(changes_members=True, fits=lambda layout: not layout.plain and not layout.witness)
def lose_row(nemesis, node):
    """A follower silently loses a row that few statements touch.  A check finds that, and it is repaired."""
    cluster, leader = nemesis.cluster, nemesis.leader_other_than(node)
    tables = [table for table in nemesis.episode.plan.tables if table not in _MUST_KEEP_ROWS] or ['kv']
    table, key = nemesis.rng.choice(tables), nemesis.rng.randrange(10 ** 8, 10 ** 9)
    if not leader or not nemesis.may_lose_data(node):
        return
    if leader.attempt(f'INSERT INTO {table} (id) VALUES ({key})', 5, cluster.database) is None:
        return
    cluster.may_copy.add(node)
    cluster.damaged.setdefault(node, set()).add(key)
    node.attempt(f'SELECT lose_row(tableoid, ctid) FROM {table} WHERE id = {key}', 5, cluster.database)

    def is_repaired():
        results = leader.attempt(f"SELECT matches FROM quorum.verify('{table}', '10 s')", 20, cluster.database)
        if results == [(True,)] * 3:
            return True
        if results and (False,) in results:
            nemesis.journal.counts['repairs'] += bool(
                node.attempt(f"SELECT quorum.repair('{table}')", 60, cluster.database))
        return False

    def repair():
        if not nemesis.insist(is_repaired):
            nemesis.episode.oracles.hang('a table cannot be repaired', (node.name, table))

    nemesis.start_job(repair)
