"""The servers of one seed.  setups.py builds the two set-ups that users run, and this file the others."""
from dataclasses import dataclass

import psycopg

import schema
from disks import Disk
from disturbances import Disturbances
from network import Network
from servers import Server, wait_for
from sessions import first_line

PEER_ROLES = ['quorum_link', 'quorum_link_alt']

# Both begin like the usual names, by which faults.py finds the clients' processes.
ODD_DATABASE = 'app "é" host=\'x\\ %s'
ODD_OWNER = 'app "Ö" o\'wner\\'


def identifier(name):
    return '"' + name.replace('"', '""') + '"'


@dataclass
class Layout:
    setup: str = 'other'            # or 'server' or 'marked'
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
    odd_names: bool = False         # of the application's owner and database
    encoding: str = 'UTF8'          # of the application's database, if it has its own
    equal_copies: bool = False      # all servers have the tables before they are marked, and not only the first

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
        if self.setup == 'marked':
            lines += ['quorum.read_lease = 500ms']
        if self.few_workers:
            lines += ['max_worker_processes = 9']
        return '\n'.join(lines)


class Cluster:
    join_options = ''

    def __init__(self, layout, directory, journal):
        self.layout, self.directory, self.journal = layout, directory, journal
        self.network = Network()
        self.nodes = [Server(name, directory, self.network.add_host(), journal, layout.settings(), layout.power_cuts,
                             Disk(directory / f'{name}.disk') if layout.own_disks else None)
                      for name in (['n1'] if layout.plain else ['n1', 'n2', 'n3'])]
        self.data_nodes = self.nodes[:2] if layout.witness else self.nodes
        self.disturbances = {node: Disturbances(node) for node in self.nodes}
        # The application's database, and the ordinary role that owns its objects and runs its statements.
        self.database = 'postgres' if not layout.instance else ODD_DATABASE if layout.odd_names else 'app'
        self.owner = ODD_OWNER if layout.odd_names else 'app'
        self.writes = layout.writes
        self.has_changed_writes = False
        self.may_copy = set(self.nodes)     # the nodes that were told to copy the tables
        self.damaged = {}                   # for each node, the keys of the rows that it has lost
        self.blocked = set()                # the nodes on which a local view has blocked a migration
        self.clones = set()                 # they have inherited the local objects of another node

    def create(self):
        first = self.nodes[0]
        for node in self.nodes:
            self.install(node)
        self.create_application(first)
        if self.layout.plain:
            return
        first.sql('GRANT quorum_client TO app')
        first.sql(f"SELECT quorum.create_cluster('n1', '{first.peer_conninfo()}', '{self.writes}')")
        first.sql('SELECT quorum.replicate_database()')
        if self.layout.instance:
            first.sql('SELECT quorum.replicate_instance()')
        for node in self.nodes[1:]:
            node.sql(self._join_statement(node, first))

    def create_application(self, node, more=''):
        """The owner runs the further statements in the transaction that creates the tables."""
        owner, database = identifier(self.owner), identifier(self.database)
        node.sql('CREATE ROLE app LOGIN CREATEROLE;'
                 + f'CREATE ROLE {owner} LOGIN CREATEROLE IN ROLE app;' * self.layout.odd_names)
        if self.layout.instance:
            node.sql(f"CREATE DATABASE {database} TEMPLATE template0 ENCODING '{self.layout.encoding}'"
                     + f' OWNER {owner}' * (self.layout.setup == 'server'))
        node.sql(f'GRANT ALL ON DATABASE {database} TO app')
        node.sql('CREATE EXTENSION amcheck; GRANT ALL ON SCHEMA public TO PUBLIC', dbname=self.database)
        if not self.layout.plain:
            node.sql("CREATE FUNCTION lose_row(regclass, tid) RETURNS void LANGUAGE c AS 'pg_quorum'",
                     dbname=self.database)
        index = 'CREATE INDEX ON ledger (twice(id::int));' * self.layout.function_index
        node.sql(schema.create_script() + index + more, dbname=self.database, user=self.owner)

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
                f"via => '{via.peer_conninfo('postgres')}'{self.join_options})")

    def try_join(self, node, via):
        """Returns None if the node is a member now, or else the error."""
        try:
            node.sql(self._join_statement(node, via))
            return None
        except psycopg.Error as error:
            self.journal.trace(f'join of {node.name} via {via.name}: {error.sqlstate} {error}')
            return None if 'already' in str(error) and 'member' in str(error) else first_line(error)

    def finish_join(self, node):
        """What remains to be done on a new member.  Returns whether that worked."""
        return True

    def try_rejoin(self, node, via):
        """Returns whether the call has succeeded, or the node has gone on after the operator's word."""
        if node.attempt(f"CALL quorum.rejoin_cluster('{node.name}', '{node.peer_conninfo()}', "
                        f"via => '{via.peer_conninfo('postgres')}')", 60) is not None:
            return True
        if node.attempt("SELECT last_error ~ 'keep_references' FROM quorum.status", 5) != [(True,)]:
            return False

        # KeyOperator answers.  Another call would begin a new copy, which that answer does not cover.
        is_back = ("SELECT is_voter AND NOT joining AND last_error IS NULL FROM quorum.nodes"
                   f" WHERE node_name = '{node.name}'")
        return bool(wait_for(lambda: node.attempt(is_back, 5) == [(True,)], 60))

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
