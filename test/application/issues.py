"""Files issues at servers of Redmine, one after the other at each of them, until its input ends.  Each one goes
on with the last one of another server: it becomes a part of it, and that one gets a note.  Prints each failure,
which ends it for that server, and at last how many were filed at each.

usage: issues.py API_KEY PROJECT URL...
"""
import json
import sys
import threading
import urllib.request
from typing import Any


class Reporter(threading.Thread):
    def __init__(self, url: str, key: str, project: str) -> None:
        super().__init__()
        self.url, self.key, self.project = url, key, project
        self.last = 0
        self.count = 0

    def ask(self, method: str, path: str, value: Any) -> Any:
        request = urllib.request.Request(self.url + path, json.dumps(value).encode(), method=method)
        request.add_header("Content-Type", "application/json")
        request.add_header("X-Redmine-API-Key", self.key)
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                return json.loads(answer.read() or b"null")
        except urllib.error.HTTPError as error:
            raise OSError(f"{method} {path}: {error}: {error.read()[:200]!r}") from error

    def file_issue(self, whole: int) -> None:
        issue = {"project_id": self.project, "subject": f"{self.url} {self.count}", "parent_issue_id": whole or None}
        self.last = self.ask("POST", "issues.json", {"issue": issue})["issue"]["id"]
        self.count += 1
        if whole:
            self.ask("PUT", f"issues/{whole}.json", {"issue": {"notes": f"see #{self.last}"}})

    def run(self) -> None:
        try:
            while not ended.is_set():
                self.file_issue(others[self].last)
        except OSError as error:
            print(f"failed {self.url}: {error}", flush=True)


ended = threading.Event()
reporters = [Reporter(url, sys.argv[1], sys.argv[2]) for url in sys.argv[3:]]
others = dict(zip(reporters, reporters[1:] + reporters[:1]))
for reporter in reporters:
    reporter.start()
sys.stdin.read()
ended.set()
for reporter in reporters:
    reporter.join()
    print(f"filed {reporter.count} {reporter.url}")
