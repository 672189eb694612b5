"""The servers of one seed, set up as the README recommends, or in one of the other ways."""
from dataclasses import dataclass

import psycopg

import schema
from disks import Disk
from disturbances import Disturbances
from network import Network
from servers import Server, wait_for
from sessions import first_line

PEER_ROLES = ['quorum_link', 'quorum_link_alt']


@dataclass
class Layout:
    plain: bool = False             # one server without pg_quorum, as a control
    writes: str = 'leader'
    witness: bool = False           # instead of the third data node
    slots: bool = False             # with a consumer of a cluster slot
    subscription: bool = False
    power_cuts: bool = False
    own_disks: bool = False         # which can be filled
    parallel_apply: bool = False
    lock_grace_period: str = '2s'
    instance: bool = False          # all databases are replicated, and the application has its own
    few_workers: bool = False       # so that the databases take turns
    function_index: bool = False    # on the ledger, so that apply runs a user's function for most entries
    open_cursors: bool = False      # readers keep a table open while they are idle
    related_kinds: bool = False     # an episode with rows of a subject has its DDL too, and the other way round
    repeats: bool = False           # a transaction may run the same statement twice

    @classmethod
    def draw(cls, rng):
        writes = rng.choice(['leader', 'leader', 'any'])
        return cls(writes=writes, witness=rng.random() < 0.2, slots=rng.random() < 0.4,
                   subscription=rng.random() < 0.4 and writes == 'leader', power_cuts=rng.random() < 0.4,
                   parallel_apply=rng.random() < 0.7, lock_grace_period=rng.choice(['100ms', '500ms', '2s']))

    def settings(self):
        if self.plain:
            return ''
        # Disturbed servers on a busy machine are slow, and would do little else than elect leaders.
        lines = ["shared_preload_libraries = 'pg_quorum'", 'quorum.election_timeout = 2s',
                 'quorum.log_level = log', 'wal_retrieve_retry_interval = 500ms',
                 f'quorum.lock_grace_period = {self.lock_grace_period}']
        if self.parallel_apply:
            lines += ['quorum.min_parallel_apply_backlog = 0', 'quorum.apply_workers = 2']
        if self.slots:
            lines += ['wal_level = logical', 'quorum.cluster_slots = on', 'quorum.slot_sync_interval = 1s']
        if self.few_workers:
            lines += ['max_worker_processes = 9']
        return '\n'.join(lines)


class Cluster:
    def __init__(self, layout, directory, journal):
        self.layout, self.directory, self.journal = layout, directory, journal
        self.network = Network()
        self.nodes = [Server(name, directory, self.network.add_host(), journal, layout.settings(), layout.power_cuts,
                             Disk(directory / f'{name}.disk') if layout.own_disks else None)
                      for name in (['n1'] if layout.plain else ['n1', 'n2', 'n3'])]
        self.data_nodes = self.nodes[:2] if layout.witness else self.nodes
        self.disturbances = {node: Disturbances(node) for node in self.nodes}
        self.database = 'app' if layout.instance else 'postgres'    # the application's
        self.writes = layout.writes
        self.was_multi_primary = layout.writes == 'any'
        self.may_copy = set(self.nodes)     # the nodes that were told to copy the tables
        self.damaged = set()                # the nodes from which the test has taken a row
        self.clones = set()                 # they have inherited the local objects of another node

    def create(self):
        first = self.nodes[0]
        for node in self.nodes:
            self.install(node)
        if self.layout.instance:
            first.sql(f'CREATE DATABASE {self.database}')
        first.sql('CREATE EXTENSION amcheck; CREATE ROLE app LOGIN CREATEROLE; GRANT ALL ON SCHEMA public TO PUBLIC;'
                  f'GRANT ALL ON DATABASE {self.database} TO app; SET ROLE app;' + schema.create_script(),
                  dbname=self.database)
        if self.layout.function_index:
            first.sql('CREATE INDEX ON ledger (twice(id::int))', dbname=self.database)
        if self.layout.plain:
            return
        first.sql('GRANT quorum_client TO app')
        first.sql("CREATE FUNCTION lose_row(regclass, tid) RETURNS void LANGUAGE c AS 'pg_quorum'",
                  dbname=self.database)
        first.sql(f"SELECT quorum.create_cluster('n1', '{first.peer_conninfo()}', '{self.writes}')")
        first.sql('SELECT quorum.replicate_database()')
        if self.layout.instance:
            first.sql('SELECT quorum.replicate_instance()')
        for node in self.nodes[1:]:
            node.sql(self._join_statement(node, first))

    def install(self, node):
        """Makes the node an empty server that can join."""
        node.initdb()
        node.start()
        if not self.layout.plain:
            node.sql('CREATE EXTENSION pg_quorum;' + ''.join(
                f'CREATE ROLE {role} LOGIN REPLICATION IN ROLE quorum_peer;' for role in PEER_ROLES))

    def _join_statement(self, node, via):
        function = 'join_cluster' if node in self.data_nodes else 'join_as_witness'
        return (f"SELECT quorum.{function}('{node.name}', '{node.peer_conninfo()}', "
                f"via => '{via.peer_conninfo('postgres')}')")

    def try_join(self, node, via):
        """Returns None if the node is a member now, or else the error."""
        try:
            node.sql(self._join_statement(node, via))
            return None
        except psycopg.Error as error:
            self.journal.trace(f'join of {node.name} via {via.name}: {error.sqlstate} {error}')
            return None if 'already' in str(error) and 'member' in str(error) else first_line(error)

    def try_rejoin(self, node, via):
        """Returns whether the call has succeeded."""
        return node.attempt(f"CALL quorum.rejoin_cluster('{node.name}', '{node.peer_conninfo()}', "
                            f"via => '{via.peer_conninfo('postgres')}')", 60) is not None

    def leader(self):
        for node in self.data_nodes:
            if self.layout.plain or node.attempt("SELECT role = 'leader' FROM quorum.status", 5) == [(True,)]:
                return node
        return None

    def wait_for_leader(self):
        return wait_for(self.leader)

    def close(self):
        for node in self.nodes:
            node.kill()
            if node.disk:
                node.disk.close()
            self.journal.counts.update(self.disturbances[node].counts())
        self.network.close()
