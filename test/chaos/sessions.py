"""A client's connection, which sends its statements by one of PostgreSQL's protocols."""
import threading
import time

import psycopg
from psycopg import pq

from statements import literal

PROTOCOLS = ['simple', 'extended', 'prepared', 'pipeline']
COPY_DATA = b'1\n2\n3\n' * 4


class Failure(Exception):
    """An error of a statement.  The SQLSTATE is None if the connection was lost."""

    def __init__(self, sqlstate, message):
        super().__init__(f'{sqlstate}: {message}')
        self.sqlstate = sqlstate

    def leaves_outcome_unknown(self):
        return self.sqlstate in (None, '08007', '57P01', '57P02', '08006', '08003')


def first_line(error):
    return str(error).strip().split('\n')[0]


class Session:
    def __init__(self, server, journal, user='app', protocol='simple', **options):
        self.server, self.journal, self.protocol = server, journal, protocol
        try:
            self.connection = server.connect(user=user, **dict(application_name='chaos') | options)
        except psycopg.Error as error:
            raise Failure(None, first_line(error)) from None
        self.libpq = self.connection.pgconn
        self.pid = self.libpq.backend_pid
        self.label = f'{server.name}[{self.pid}]'
        self.prepared = {}
        self.rows_changed = 0

    def is_open(self):
        return not self.connection.closed

    def in_transaction(self):
        return self.libpq.transaction_status != pq.TransactionStatus.IDLE

    def close(self):
        self.connection.close()

    def sql(self, text):
        """Runs a command by the simple protocol, and returns its rows as text."""
        return self._exchange(text, lambda: self.libpq.send_query(text.encode()))

    def run(self, statement):
        # With the extended protocol, an early cancel of COPY leaves libpq one answer behind the server.
        if self.protocol == 'simple' or ';' in statement.text or statement.text.startswith('COPY'):
            return self.sql(statement.text)
        if self.protocol != 'prepared' or not statement.parameters:
            return self._exchange(statement.text, lambda: self._send_with_parameters(statement))
        text = statement.parameterized.encode()
        if text not in self.prepared:
            name = f'p{len(self.prepared)}'.encode()
            self._exchange(f'prepare {statement.parameterized}', lambda: self.libpq.send_prepare(name, text))
            self.prepared[text] = name
        return self._exchange(statement.text, lambda: self.libpq.send_query_prepared(
            self.prepared[text], [str(value).encode() for value in statement.parameters]))

    def run_pipeline(self, statements, explicit):
        """Sends all before it reads.  Unless explicit, the transaction commits at the Sync message."""
        if explicit:
            statements = [literal('BEGIN'), *statements, literal('COMMIT')]

        def send():
            self.libpq.enter_pipeline_mode()
            for statement in statements:
                self._send_with_parameters(statement)
            self.libpq.pipeline_sync()

        self._exchange('pipeline ' + ' ; '.join(statement.text for statement in statements), send)

    def _send_with_parameters(self, statement):
        self.libpq.send_query_params(statement.parameterized.encode(),
                                     [str(value).encode() for value in statement.parameters])

    def _exchange(self, text, send):
        thread = threading.current_thread().name
        self.journal.running[thread] = (time.monotonic(), self.label, text)
        self.journal.trace(f'{self.label} > {text}')
        try:
            try:
                send()
                return self._receive()
            except psycopg.Error as error:
                self.close()
                raise Failure(None, first_line(error)) from None
        except Failure as failure:
            self.journal.trace(f'{self.label} ! {failure}')
            raise
        finally:
            del self.journal.running[thread]

    def _receive(self):
        """Reads all results, so that the connection is ready again, and raises the first error."""
        rows, failure, result = [], None, True
        while self.is_open():
            previous, result = result, self.libpq.get_result()
            if result is None:
                if not self.libpq.pipeline_status:
                    break
                if previous is None:    # after a crash, libpq can forget the pipeline and still call itself open
                    self.close()
            elif result.status == pq.ExecStatus.PIPELINE_SYNC:
                self.libpq.exit_pipeline_mode()
                break
            elif result.status == pq.ExecStatus.COPY_IN:
                self.libpq.put_copy_data(COPY_DATA)
                self.libpq.put_copy_end()
            elif result.status == pq.ExecStatus.FATAL_ERROR:
                sqlstate = result.error_field(pq.DiagnosticField.SQLSTATE)
                failure = failure or Failure(sqlstate and sqlstate.decode(),
                                             result.error_message.decode(errors='replace').strip())
            else:
                self.rows_changed = result.command_tuples
                rows = [tuple((result.get_value(row, column) or b'').decode(errors='replace')
                              for column in range(result.nfields))
                        for row in range(min(result.ntuples, 5))]
        if failure or not self.is_open():
            raise failure or Failure(None, 'the connection was lost')
        return rows
