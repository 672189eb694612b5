"""A replica may refuse DDL that another commit has overtaken.  If it refuses it alone too, that is a finding."""
import re
import threading
import time

from servers import wait_for
from sessions import Failure

_REFUSAL = re.compile(r'[Nn]ode "(\w+)" cannot apply this transaction(?: after DDL that committed meanwhile)?: (.*)')

# The documented reasons: a new serial column, an object that only the replica has, and its own rows of the table "own"
# or of those that reference members.
_JUSTIFIED = re.compile(r'a DDL statement calls nextval|local_n\d|"own(_\w+)?"|(TABLE|ON) own\b'
                        r'|kept_n\d_dues|orphaned rows of local table')


def judge_refusal(logs, failure):
    """For the failure of a transaction that ran alone."""
    if refusal := _REFUSAL.search(str(failure)):
        # The client is not told the DETAIL, which names the dependent object.
        logs.scan()
        logged = logs.last_refusals.get(refusal[1], '')
        if not _JUSTIFIED.search(f'{refusal[2]} {logged}'):
            logs.journal.report('refusal', f'a replica refuses a transaction that runs alone: {refusal[2]}',
                                f'{failure}\n{logged}')


class Refusals:
    def __init__(self, episode):
        self.episode = episode
        self._alone = threading.Lock()
        self._is_busy = {}      # by the thread of a client

    def give_way(self):
        """Clients call this between two transactions, and wait here while another repeats one."""
        self._is_busy[threading.current_thread()] = False
        with self._alone:
            self._is_busy[threading.current_thread()] = True

    def _others_wait(self):
        return not any(is_busy and thread.is_alive() for thread, is_busy in list(self._is_busy.items()))

    def repeat(self, client, failure):
        """Runs the client's last transaction again, if the failure was a replica's refusal."""
        text = str(failure)
        if not (_REFUSAL.search(text) and client.again and client.session.is_open()) or _JUSTIFIED.search(text):
            return
        self._is_busy[threading.current_thread()] = False
        with self._alone:
            # The others may be waiting for a node that is down.
            if not wait_for(self._others_wait, 10):
                return
            self.episode.journal.counts['refusals repeated'] += 1
            began = time.time()
            try:
                client.session.sql('SELECT FROM ledger LIMIT 1')    # waits for what other nodes have committed
                client.again()
            except Failure as second:
                client.recover(second)
                # Faults go on meanwhile, and some run DDL or take rows from a replica.
                if not self.episode.outages.during(began, time.time()):
                    judge_refusal(self.episode.logs, second)
