"""What one run did and found."""
import collections
import re
import threading
import time

from known_faults import known_fault


class Journal:
    def __init__(self, directory, seed):
        self.seed = seed
        self.place = 'set-up'           # the episode or pair that runs now
        self.findings = {}
        self._known = set()             # the names of the known faults that it has met
        self.is_fatal = False           # the cluster is of no further use
        self.counts = collections.Counter()
        self.running = {}               # by thread: (start, session, statement)
        self._trace = open(directory / 'driver.log', 'w', buffering=1)
        self._findings_path = directory / 'findings.txt'
        self._lock = threading.Lock()

    def trace(self, text):
        now = time.time()
        clock = time.strftime('%H:%M:%S', time.gmtime(now)) + f'.{int(now % 1 * 1000):03}'
        with self._lock:
            self._trace.write(f'{clock} {threading.current_thread().name} {text[:1000]!r}\n')

    def report(self, oracle, what, detail='', fatal=False):
        """Findings that differ only in numbers are reported once."""
        self.is_fatal |= fatal
        if name := known_fault(f'{oracle}: {what}'):
            self.counts[f'known fault {name}'] += 1
            self.trace(f'KNOWN {name}: {what} {detail}')
            if name not in self._known:
                self._known.add(name)
                print(f'KNOWN seed {self.seed}, {self.place}: {name}: {oracle}: {what}'[:400], flush=True)
            return
        key = (oracle, re.sub(r'\d+', 'N', what))
        if key in self.findings:
            return
        line = self.findings[key] = f'FOUND seed {self.seed}, {self.place}: {oracle}: {what}'
        print(line[:400], flush=True)
        self.trace(line)
        with open(self._findings_path, 'a') as findings:
            findings.write(f'{line}\n{str(detail)[:6000]}\n\n')
