"""Does what the manual asks of an operator whose server has missed the deletion and the reuse of a key.

Such a server stops, or refuses to resync, until its local rows are corrected.  This operator does not find out which
rows have lost their owner, but deletes all that may have.
"""
import collections
import threading

_LOCAL_READ = "SET quorum.read_consistency = 'local';"
_TABLES = ('site.post', 'site.dues')
_DELETE = ''.join(f'DELETE FROM {table} WHERE member < 30;' for table in _TABLES)

# On a server that still serves, new references would appear between the deletion and the resync.
_OPEN = ''.join(f'ALTER TABLE {table} DROP CONSTRAINT IF EXISTS closed;' for table in _TABLES)
_CLOSE = _OPEN + _DELETE + ''.join(f'ALTER TABLE {table} ADD CONSTRAINT closed CHECK (member >= 30);'
                                   for table in _TABLES)

_STATE = "SELECT last_error, EXISTS (SELECT FROM pg_constraint WHERE conname = 'closed') FROM quorum.status"


class KeyOperator:
    """Watches all nodes from `start` to `close`."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.ended = threading.Event()
        self.locks = collections.defaultdict(threading.Lock)

    def start(self):
        for node in self.cluster.nodes:
            threading.Thread(name=f'operator-{node.name}', daemon=True, target=self._watch,
                             args=(node, self.locks[node])).start()
        return self

    def close(self):
        self.ended.set()

    def resync(self, node, drops_local_objects=False):
        """Gives the operator's word."""
        with self.locks[node]:
            if node.attempt(_LOCAL_READ + _CLOSE) is not None:
                self.cluster.journal.counts['resyncs that keep references'] += 1
                node.attempt('SELECT quorum.resync(keep_references => true,'
                             f' drop_local_objects => {drops_local_objects})')

    def _watch(self, node, lock):
        offset, was_refused = 0, False
        while not self.ended.wait(1):
            with open(node.log, 'rb') as log:
                log.seek(offset)
                news = log.read()
            offset += news.rfind(b'\n') + 1
            was_refused |= b'may have been deleted and replaced' in news
            with lock:
                if not (rows := node.attempt(_STATE, 5)):
                    continue
                (error, is_closed), = rows
                if error is None and is_closed:
                    node.attempt(_LOCAL_READ + _OPEN)
            if error and 'would pass to a new row' in error:
                self.cluster.journal.counts['stops before a reused key'] += 1
                node.attempt(_LOCAL_READ + _DELETE + 'SELECT pg_reload_conf()')
            elif error and was_refused:
                self.resync(node)
            was_refused = False
