"""Visitors of the example application: some ask questions in its admin, some vote.

usage: visitors.py URL PASSWORD COUNT SECONDS

Each one clicks as a browser does, with cookies and the forms that the pages have.  Prints a line for each form
that it sends and for each page that fails: began, ended, what ("question", "vote" or "page"), its name, "done"
or what went wrong.  The times are those of the machine's monotonic clock.
"""
import http.cookiejar
import re
import sys
import threading
import time
import urllib.error
import urllib.parse
import urllib.request

PAGE_TIMEOUT = 20
PAUSE = 0.05
url, password, count, seconds = sys.argv[1], sys.argv[2], int(sys.argv[3]), float(sys.argv[4])
output = threading.Lock()


class PageFailed(Exception):
    pass


class Visitor:
    def __init__(self, name):
        self.name = name
        self.sent = 0
        self.browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()))

    def report(self, began, what, name, outcome):
        with output:
            print(f"{began:.3f}\t{time.monotonic():.3f}\t{what}\t{name}\t{outcome}", flush=True)

    def open(self, path, form=None):
        """The page and its address, after redirects."""
        data = urllib.parse.urlencode(form).encode() if form is not None else None
        request = urllib.request.Request(url + path, data, {"Referer": url + path})
        try:
            with self.browser.open(request, timeout=PAGE_TIMEOUT) as response:
                return response.read().decode(), response.geturl()
        except urllib.error.HTTPError as error:
            raise PageFailed(f"HTTP {error.code}") from error
        except OSError as error:
            raise PageFailed(str(error)) from error

    def read(self, path):
        began = time.monotonic()
        try:
            return self.open(path)[0]
        except PageFailed as error:
            self.report(began, "page", path, error)
            raise

    def send(self, what, name, path, form):
        """A form of that page, with the token that the page has.  True: it was accepted, which a redirect tells."""
        form["csrfmiddlewaretoken"] = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', self.read(path)).group(1)
        target = form.pop("target", path)
        began = time.monotonic()
        try:
            page, address = self.open(target, form)
            accepted = address != url + target
            self.report(began, what, name,
                        "done" if accepted else "refused: " + " ".join(re.findall(r'errornote">\s*([^<]*)', page)))
        except PageFailed as error:
            self.report(began, what, name, error)

    def next_name(self):
        self.sent += 1
        return f"{self.name}-{self.sent}"


class Author(Visitor):
    def begin(self):
        self.send("page", "login", "/admin/login/?next=/admin/", {"username": "admin", "password": password})

    def click(self):
        name = self.next_name()
        self.send("question", name, "/admin/polls/question/add/", {
            "text": name,
            "choice_set-TOTAL_FORMS": 2, "choice_set-INITIAL_FORMS": 0,
            "choice_set-0-text": "yes", "choice_set-0-votes": 0,
            "choice_set-1-text": "no", "choice_set-1-votes": 0,
        })
        self.read("/admin/polls/question/?q=" + name)


class Voter(Visitor):
    def begin(self):
        pass

    def click(self):
        questions = re.findall(r'href="(/question/\d+/)"', self.read("/"))
        if not questions:
            return
        path = questions[self.sent % len(questions)]
        choices = re.findall(r'name="choice" value="(\d+)"', self.read(path))
        name = self.next_name()
        self.send("vote", name, path, {"target": path + "vote/", "choice": choices[self.sent % 2], "voter": name})


def visit(visitor, until):
    visitor.begin()
    while time.monotonic() < until:
        try:
            visitor.click()
        except PageFailed:
            pass
        time.sleep(PAUSE)


end = time.monotonic() + seconds
visitors = [Author(f"author{i}") if i % 2 == 0 else Voter(f"voter{i}") for i in range(count)]
threads = [threading.Thread(target=visit, args=(visitor, end)) for visitor in visitors]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
