"""What must hold on a cluster at rest, whatever was done to it."""
import collections
import itertools
import re
import subprocess
import threading
import time

import psycopg

import schema
from bystander import LocalReceipts, Receipts
from databases import DatabaseLedger, check_database_ledger, check_leftovers, read_databases
from servers import BIN, PATIENCE, stack_trace, wait_for

_NO_INDEXES = '-c enable_indexscan=off -c enable_indexonlyscan=off -c enable_bitmapscan=off'

# A replica builds large indexes in the background, and rightly reports one that takes over 5 s.
_INDEX_BUILD_SECONDS = 30

# The names of local objects, and those that PostgreSQL gives to a local index on the partitions.
_LOCAL = 'local_n|_id_n_idx'

_SHARED_RELATIONS = f"""
    SELECT * FROM pg_class WHERE oid >= 16384 AND relname !~ '{_LOCAL}'
      AND relnamespace = ANY (ARRAY(SELECT oid FROM pg_namespace WHERE nspname IN ('public', 'aux', 'spare')))"""

_REPLICATED_TABLES = f"""
    SELECT oid::regclass::text FROM ({_SHARED_RELATIONS}) c
    WHERE relkind IN ('r', 'm') AND relpersistence = 'p'
      AND oid NOT IN (SELECT objoid FROM pg_seclabel WHERE label = 'local rows')"""

# What a dump does not show.  Each query returns lines of text.
_CATALOGS = {
    # A write that is concurrent with an unlink leaves pages without an object, which are not replicated.
    'large objects': """
        SELECT concat_ws(' ', loid, pageno, md5(data)) FROM pg_largeobject
        WHERE loid IN (SELECT oid FROM pg_largeobject_metadata) UNION ALL
        SELECT concat_ws(' ', oid, lomowner::regrole, lomacl) FROM pg_largeobject_metadata""",
    'roles': """
        SELECT concat_ws(' ', rolname, rolconfig,
                         ARRAY(SELECT roleid::regrole::text FROM pg_auth_members WHERE member = r.oid ORDER BY 1))
        FROM pg_roles r""",
    # Pairs are compared without a dump.
    'column privileges': f"""
        SELECT concat_ws(' ', attrelid::regclass, attname, unnest(attacl))
        FROM pg_attribute JOIN ({_SHARED_RELATIONS}) c ON oid = attrelid WHERE NOT attisdropped""",
    # A failed REINDEX CONCURRENTLY leaves its invalid index on the node that ran it.
    'indexes': f"""
        SELECT concat_ws(' ', pg_get_indexdef(indexrelid), indisvalid, indisclustered, indisreplident)
        FROM pg_index JOIN ({_SHARED_RELATIONS}) c ON oid = indexrelid
        WHERE indisvalid OR relname !~ '_cc(new|old)' """,
}

# Each returns the rows that break a rule.
_RULES = {
    'amcheck of an index': """
        SELECT relname FROM pg_index JOIN pg_class c ON c.oid = indexrelid
        WHERE CASE WHEN indisvalid AND relam = 403 AND relkind = 'i' AND relpersistence = 'p'
                        AND (c.oid >= 16384 OR relname ~ 'largeobject')
                   THEN bt_index_check(indexrelid, true) IS NULL END""",
    'amcheck of a table': """
        SELECT relname, damage.* FROM pg_class c, verify_heapam(c.oid, check_toast => true) damage
        WHERE relkind = 'r' AND relpersistence = 'p' AND relnamespace = 'public'::regnamespace""",
    'TOAST index': """
        SELECT relname FROM pg_class
        WHERE relkind = 't' AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = oid AND indisvalid)""",
    'exclusion constraint': 'SELECT a.id, b.id FROM excl a, excl b WHERE a.id < b.id AND a.r && b.r',
    'total': f'SELECT sum(balance) FROM acct HAVING sum(balance) IS DISTINCT FROM {schema.TOTAL}',
    'partition bound': "SELECT id, k FROM part WHERE tableoid::regclass::text <> 'part' || k / 10",
}

# Makes such a query for each constraint that exists now.  A follower refuses unlogged tables.
_CONSTRAINT_RULES = """
    SELECT 'check ' || conname, format('SELECT id FROM ONLY %s WHERE NOT %s', conrelid::regclass,
                                       pg_get_expr(conbin, conrelid))
    FROM pg_constraint
    WHERE contype = 'c' AND convalidated AND conrelid <> 0 AND connamespace = 'public'::regnamespace
    UNION ALL
    SELECT 'domain ' || conname, format('SELECT d FROM (SELECT d::int AS value, d FROM typed) t WHERE NOT %s',
                                        pg_get_expr(conbin, 0))
    FROM pg_constraint WHERE contypid = 'small'::regtype
    UNION ALL
    SELECT 'foreign key ' || conname,
           format('SELECT %1$s FROM ONLY %2$s WHERE %1$s IS NOT NULL EXCEPT SELECT id FROM %3$s',
                  attname, conrelid::regclass, confrelid::regclass)
    FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = conkey[1]
    WHERE contype = 'f' AND connamespace = 'public'::regnamespace
    UNION ALL
    SELECT 'unique index ' || indexrelid::regclass,
           format('SELECT %1$s FROM ONLY %2$s WHERE (%1$s) IS NOT NULL AND %3$s GROUP BY %1$s HAVING count(*) > 1',
                  (SELECT string_agg(pg_get_indexdef(indexrelid, k, true), ', ')
                   FROM generate_series(1, indnkeyatts) k),
                  indrelid::regclass, coalesce(pg_get_expr(indpred, indrelid), 'true'))
    FROM pg_index JOIN pg_class c ON c.oid = indrelid
    WHERE indisunique AND indisvalid AND relkind = 'r' AND relnamespace = 'public'::regnamespace
      AND (relpersistence = 'p' OR NOT current_setting('transaction_read_only')::bool)"""

_LOCKS_WITHOUT_TRANSACTION = """
    SELECT backend_type, locktype, relation::regclass::text, mode
    FROM pg_locks held JOIN pg_stat_activity USING (pid)
    WHERE locktype IN ('relation', 'object', 'advisory')
      AND NOT EXISTS (SELECT FROM pg_locks WHERE pid = held.pid AND locktype = 'virtualxid')"""

IN_DOUBT = "SELECT gid FROM pg_prepared_xacts WHERE gid ^@ 'pg_quorum.'"

_EVIDENCE = [
    'TABLE quorum.status',
    IN_DOUBT,
    'SELECT pid, backend_type, application_name, state, wait_event, pg_blocking_pids(pid), '
    '(now() - query_start)::text, left(query, 120) FROM pg_stat_activity',
    'SELECT pid, locktype, relation, objid, transactionid, virtualxid, mode, granted FROM pg_locks '
    "WHERE NOT granted OR mode !~ 'AccessShare|RowExcl' AND locktype <> 'virtualxid'",
]


def differences(states):
    """For each key, what some nodes have and others lack."""
    found = {}
    for key in set().union(*states.values()):
        lines = {name: collections.Counter(state.get(key, ['(missing)'])) for name, state in states.items()}
        common = collections.Counter(next(iter(lines.values())))
        for counter in lines.values():
            common &= counter
        if any(counter != common for counter in lines.values()):
            found[key] = {name: list(counter - common)[:4] for name, counter in lines.items()}
    return found


def read_state(connection, tables=None):
    """The rows of these tables, by default of all replicated ones, and the catalogs."""
    state = {}
    for table, in connection.execute(_REPLICATED_TABLES).fetchall():
        if tables is None or re.sub(r'\d$', '', table) in tables or table in tables:
            state[f'rows of {table}'] = ('SELECT left(line, 60) || md5(line) '
                                         f'FROM (SELECT t::text AS line FROM ONLY {table} t OFFSET 0) lines')
    state |= _CATALOGS
    arrays = connection.execute('SELECT ' + ', '.join(f'ARRAY({query})' for query in state.values())).fetchone()
    return dict(zip(state, arrays))


def read_dump(node, dbname):
    dump = subprocess.run([BIN / 'pg_dump', '--schema-only', '-n', '(public|aux|spare)', node.conninfo(dbname)],
                          capture_output=True, text=True, timeout=PATIENCE)
    if dump.returncode:
        raise psycopg.OperationalError(dump.stderr)
    # In multi-primary mode each node starts its sequences at a number of its own.
    statements = re.sub(r'^(--|\\).*|START WITH \d+', '', dump.stdout, flags=re.MULTILINE).split(';\n')
    return [' '.join(statement.split()) for statement in statements if not re.search(_LOCAL, statement)]


class Oracles:
    def __init__(self, cluster, ledger, logs):
        self.cluster, self.journal, self.ledger, self.logs = cluster, cluster.journal, ledger, logs
        self.database, self.database_ledger = cluster.database, DatabaseLedger()
        self.receipts = Receipts(cluster)
        self.local_receipts = [LocalReceipts(cluster, node) for node in cluster.nodes
                               if cluster.layout.setup == 'marked']
        self.outages = None                     # of the last episode
        self.may_have_pending_detach = False    # since the last check of integrity
        self._turns = itertools.count(cluster.journal.seed)
        self._lacks_index_since = {}    # by node name
        self._describing_hang = threading.Lock()

    def judge(self):
        """No client runs and no fault is in force.  Returns whether the cluster can go on."""
        steps = [self.check_recovery, self.check_nothing_is_in_doubt, self.check_nodes_are_equal,
                 self.check_integrity, self.check_ledger, self.check_bystander,
                 self.check_databases, self.check_local_objects, self.check_locks,
                 self.check_derived_state, self.check_one_primary, self.check_no_problems]
        for step in steps:
            if not self.journal.is_fatal:
                self._repeat_after_errors(step)
        self.logs.scan()
        return not self.journal.is_fatal

    def _repeat_after_errors(self, step):
        """A failover can still end a session.  But a check that cannot run is a finding."""
        for attempts_left in range(3, -1, -1):
            try:
                return step()
            except (psycopg.Error, subprocess.TimeoutExpired) as error:
                self.journal.trace(f'{step.__name__} ! {error}')
                if attempts_left == 0 or (getattr(error, 'sqlstate', None) or '').startswith('XX'):
                    return self.hang(f'{step.__name__} fails: {error}')
                self.check_recovery()

    def check_recovery(self):
        if self.cluster.layout.plain:
            return
        states = {}

        def all_serve():
            self.logs.scan()
            for node in self.cluster.nodes:
                rows = node.attempt('SELECT has_quorum AND voters = 3, last_error FROM quorum.status')
                states[node.name] = rows[0] if rows else (False, 'no answer')
            return self.journal.is_fatal or all(serves for serves, _ in states.values()) and all(
                node.attempt('SELECT count(*) FROM ledger', 5, self.database) for node in self.cluster.data_nodes)

        def errors():
            return [error for _, error in states.values() if error]

        if not wait_for(all_serve):
            self.hang(f'the cluster does not recover: {errors()}', states)
        elif errors() and not wait_for(lambda: all_serve() and not errors(), 15):
            self.journal.report('stop', f'last_error stays on a node that serves: {errors()}', states)

    def check_nothing_is_in_doubt(self):
        for node in self.cluster.data_nodes:
            if not wait_for(lambda: not node.sql(IN_DOUBT)):
                self.hang('a transaction stays in doubt', (node.name, node.sql(IN_DOUBT)))

    def check_nodes_are_equal(self):
        found = {}

        def are_equal():
            states = {}
            for node in self.cluster.data_nodes:
                with node.connect(dbname=self.database, options=f'-c statement_timeout={PATIENCE}s') as connection:
                    states[node.name] = read_state(connection) | {'dump': read_dump(node, self.database)}
                if self.cluster.layout.instance:
                    states[node.name] |= read_databases(node)
            found.clear()
            found.update(differences(states))
            if not found and not self.cluster.layout.plain:
                rows = self.cluster.nodes[0].sql('SELECT * FROM quorum.verify_schema() WHERE object IS NOT NULL',
                                                 dbname=self.database)
                found.update({'verify_schema()': rows[:5]} if rows else {})
            return not found

        # Replicas may still be building indexes.
        if not wait_for(are_equal, 30):
            self.journal.report('differ', ', '.join(sorted(found)), found, fatal=True)

    def _delete_orphans_of_detach(self):
        """PostgreSQL's foreign keys overlook the referencing rows of a partition whose detach is pending."""
        leader = self.cluster.wait_for_leader()
        for name, query in leader.sql(_CONSTRAINT_RULES, dbname=self.database):
            if name.startswith('foreign key') and ' ONLY part1 ' in query:
                leader.sql(f'DELETE FROM ONLY part1 WHERE {query.split()[1]} IN ({query})', dbname=self.database)
        self.may_have_pending_detach = bool(leader.sql('SELECT FROM pg_inherits WHERE inhdetachpending',
                                                       dbname=self.database))

    def check_integrity(self):
        if self.may_have_pending_detach:
            self._delete_orphans_of_detach()
        for node in self.cluster.data_nodes:
            with node.connect(dbname=self.database,
                              options=f'-c statement_timeout={PATIENCE}s {_NO_INDEXES}') as connection:
                for name, query in [*_RULES.items(), *connection.execute(_CONSTRAINT_RULES).fetchall()]:
                    if rows := connection.execute(query).fetchall():
                        self.journal.report('integrity', name, (node.name, query, rows[:5]), fatal=True)

    def check_ledger(self):
        for node in self.cluster.data_nodes:
            present = {row for row, in node.sql('SELECT id FROM ledger', dbname=self.database)}
            for row, outcome in self.ledger.outcomes.items():
                if row and outcome != 'unknown' and (row in present) != (outcome == 'acknowledged'):
                    self.journal.report('ledger', f"{outcome}, but {'present' if row in present else 'missing'}",
                                        (node.name, row), fatal=True)

    def check_bystander(self):
        for receipts in [self.receipts, *self.local_receipts]:
            receipts.check()

    def check_databases(self):
        if self.cluster.layout.instance:
            for node in self.cluster.data_nodes:
                check_database_ledger(node, self.database_ledger, self.journal)
                check_leftovers(node, self.journal)

    def check_local_objects(self):
        for node in set(self.cluster.data_nodes) - self.cluster.clones:
            if rows := node.sql(f"SELECT relname FROM pg_class WHERE relname ~ '^local_(?!{node.name})'",
                                dbname=self.database):
                self.journal.report('differ', 'a local object has reached another node', (node.name, rows))

    def check_locks(self):
        for node in self.cluster.nodes:
            if not wait_for(lambda: not node.sql(_LOCKS_WITHOUT_TRANSACTION), 15):
                self.journal.report('lock', 'a process holds a lock without a transaction',
                                    (node.name, node.sql(_LOCKS_WITHOUT_TRANSACTION)))

    def check_derived_state(self):
        """A new apply worker reconciles what a node derives from the log.  It must find nothing to do."""
        if self.cluster.layout.plain:
            return
        node = self.cluster.data_nodes[next(self._turns) % len(self.cluster.data_nodes)]
        # An index builder that had to give way starts again after some seconds.
        wait_for(lambda: not node.sql("SELECT FROM pg_class WHERE relname ~ '^(?!pg_toast).*_cc(new|old)'",
                                      dbname=self.database), 20)
        start = node.log.stat().st_size
        node.sql("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE backend_type = 'quorum apply'")
        self.cluster.wait_for_leader().sql('INSERT INTO audit DEFAULT VALUES', dbname=self.database)
        self.check_recovery()
        for line in re.findall(b'reconciliation at startup found.*', node.log.read_bytes()[start:]):
            self.journal.report('derived', line.decode(), node.name)

    def check_one_primary(self):
        """P20, on the cluster that quorumctl has created."""
        query = "SELECT pg_is_in_recovery(), current_setting('in_hot_standby')::bool, NOT quorum.is_writer()"

        def answers():
            return sorted(node.sql(query)[0] for node in self.cluster.data_nodes)

        expected = [(False,) * 3, (True,) * 3, (True,) * 3]
        if self.cluster.layout.setup == 'server' and not wait_for(lambda: answers() == expected):
            self.journal.report('primary', 'not only the writer looks like the primary', answers())

    def _problems(self):
        """The rows of quorum.problems on any node."""
        return {row for node in self.cluster.nodes if not self.cluster.layout.plain
                for row in node.sql('SELECT node_name, problem, detail FROM quorum.problems')
                if not (row[1] == 'too_few_workers' and self.cluster.layout.few_workers)}

    def check_no_problems(self):
        if not wait_for(lambda: not self._problems()):
            for row in self._problems():
                self.journal.report('problem', f'{row[1]} stays on a cluster at rest', row)
        self._lacks_index_since.clear()

    def sample_problems(self):
        """For a cluster under load that meets no fault."""
        rows, now = self._problems(), time.monotonic()
        self.journal.counts['samples of quorum.problems'] += 1
        self._lacks_index_since = {name: self._lacks_index_since.get(name, now)
                                   for name, problem, _ in rows if problem == 'index_missing'}
        for name, problem, detail in rows:
            self.journal.trace(f'PROBLEM {name} {problem} {detail}')
            self.journal.counts[problem] += 1
            if problem == 'node_trouble' and detail in ('lagging', 'blocked', 'slow disk'):  # effects of the load
                continue
            if problem != 'index_missing' or now - self._lacks_index_since[name] > _INDEX_BUILD_SECONDS:
                self.journal.report('problem', f'a healthy cluster reports {problem}', (name, detail))

    def hang(self, what, detail=''):
        """Writes what the servers are doing to hang.txt first, because the report makes the main thread stop them."""
        with self._describing_hang:
            if self.journal.is_fatal:
                return
            try:
                self._describe_servers()
            finally:
                self.journal.report('hang', what, detail, fatal=True)

    def _describe_servers(self):
        with open(self.cluster.directory / 'hang.txt', 'w') as file:
            for node in self.cluster.nodes:
                for query in _EVIDENCE:
                    for row in node.attempt(f"SET quorum.read_consistency = 'local'; {query}", 5) or []:
                        print(node.name, row, file=file)
            for node in self.cluster.nodes:
                busy = node.children(r'quorum (apply|ahead|index|copy|database|check|schema|keeper)|parallel'
                                     r'|: (app|postgres|quorum_link) (?!.*(idle|(startup|authentication) waiting)$)')
                for pid, title in list(busy.items())[:15]:
                    print(f"== {node.name} {pid} {title}\n{stack_trace('-p', pid)}", file=file)
