"""Participants for the tests of `assentctl participant check`: one correct, and one with a chosen flaw."""
import contextlib
import hashlib
import hmac
import http.server
import re
import sqlite3
import threading
import time
from pathlib import Path

KEY = b"a key of the participant"
PROPAGATION_KEY = "0123456789abcdef" * 2
SIGNED = ["Xid", "Namespace", "Encoding", "Branch", "Op", "Token", "Incarnation"]
# By operation: the state to which it leads, and what it adds to the balance and to the reservation.
OPERATIONS = {"action": (1, -10, 0), "compensate": (3, 10, 0), "try": (1, 0, 10), "confirm": (2, -10, -10), "cancel": (3, 0, -10)}
VERDICTS = {None: ("run", 409, 200), 1: (200, "run", "run"), 2: (200, 200, 409), 3: (409, 409, 200), 4: (409, 409, 200)}
RACE_WINDOW_S = 0.05
OVERDRAFT = '"overdraft"'  # the payload whose action is refused


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def respond(self, status, text=""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_GET(self):
        self.respond(200, self.server.show_state()) if self.path == "/state" else self.respond(404)

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.requests.append((self.path, dict(self.headers), body))
        self.headers["X-Overdraft"] = str(body == OVERDRAFT.encode())
        self.respond(*self.server.handle_call(self.headers) if self.verify_signature(body) else (401,))

    def verify_signature(self, body):
        flaw = self.server.flaw
        header, key = "Assent-Signature", KEY
        if "Assent-Sender-Signature" in self.headers:
            header = "Assent-Sender-Signature"
            key = hmac.new(PROPAGATION_KEY.encode(), f"assent-sender\n{self.headers['Assent-Xid']}".encode(),
                           hashlib.sha256).hexdigest().encode()
        if header not in self.headers:
            return flaw == "signature optional"
        parts = dict(part.split("=") for part in self.headers[header].split(","))
        lines = [parts["t"], "POST", self.path, *(self.headers.get(f"Assent-{name}", "") for name in SIGNED), ""]
        return (hmac.new(key, "\n".join(lines).encode() + body, hashlib.sha256).hexdigest() == parts["v3"] and
                (abs(time.time() * 1000 - int(parts["t"])) < 300_000 or flaw == "ignores the age") or
                flaw == "undo unverified" and self.headers["Assent-Op"] == "compensate")


class Participant(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, flaw=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.flaw, self.requests, self.url = flaw, [], f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class SqliteParticipant(Participant):
    """Follows spec/guard-sql.md, and takes its statements from that page."""

    def __init__(self, folder):
        page = (Path(__file__).parents[2] / "spec/guard-sql.md").read_text()
        create, self.put, self.set, _ = re.search(r"## SQLite.*?```sql(.*?)```", page, re.DOTALL)[1].split(";")
        self.path = f"{folder}/bank.db"
        with self.connect() as db:
            db.executescript(f"{create}; create table account as select 1000 as balance, 0 as reserved")
        super().__init__()

    def connect(self):
        db = sqlite3.connect(self.path, timeout=60, isolation_level=None)
        db.execute("pragma synchronous = off")
        return contextlib.closing(db)

    def show_state(self):
        with self.connect() as db:
            return str(db.execute("select * from account").fetchall())

    def handle_call(self, headers):
        target, *change = OPERATIONS[headers["Assent-Op"]]
        key = (f"{headers['Assent-Xid']}\x1f{headers['Assent-Incarnation']}", headers["Assent-Branch"])
        token = int(headers["Assent-Token"])
        with self.connect() as db:
            db.execute("begin immediate")
            [(state, stored, calls)] = db.execute(self.put, (*key, (-1, 6, 4)[target - 1], token)).fetchall()
            verdict = VERDICTS[None if calls == 1 else state][target - 1]
            if verdict == 409 or token < stored or (verdict, target, headers["X-Overdraft"]) == ("run", 1, "True"):
                return 409,
            if verdict == "run":
                db.execute(self.set, (*key, -target, token))
                db.execute("savepoint assent_guard")
                db.execute("update account set balance = balance + ?, reserved = reserved + ?", change)
                db.execute("release savepoint assent_guard")
                db.execute(self.set, (*key, target, token))
            db.execute("commit")
        return 200,


class FlawedParticipant(Participant):
    """Keeps its guard in memory.  It is correct except for `flaw`."""

    def __init__(self, flaw=None):
        self.rows, self.locks, self.balance, self.reserved, self.account_lock = {}, {}, 1000, 0, threading.Lock()
        super().__init__(flaw)

    def show_state(self):
        return {"state is constant": "ok", "state has a clock": f"{self.balance} at {time.monotonic_ns()}",
                "state hides confirms": f"{self.balance - self.reserved}",
                "state has a history": f"{self.balance} after {len(self.requests)} calls\x1b[2J"}.get(
                    self.flaw, f'{{"balance": {self.balance}, "reserved": {self.reserved / 100}}}')

    def handle_call(self, headers):
        flaw, op = self.flaw, headers["Assent-Op"]
        target, balance, reserved = OPERATIONS[op]
        key = tuple(headers[f"Assent-{name}"] for name in ("Xid", "Branch", "Incarnation") if flaw != f"key lacks {name}")
        if flaw == "first attempt fails" and headers["Assent-Attempt"] == "0":
            return 503,
        lock = self.locks.setdefault((key, op) if flaw == "one lock per operation" else key, threading.Lock())
        with contextlib.nullcontext() if flaw == f"{op} takes no lock" else lock:
            state = self.rows.get(key)
            verdict = VERDICTS[state][target - 1]
            if (flaw, state) in ((f"repeats {op}", target), (f"{op} needs no row", None)):
                verdict = "run"
            if flaw == "refuses a duplicate" and state == target == 1:
                return 200, '{"result": "FAILURE"}'
            if flaw == "one early undo fails" and (state, target) == (None, 3) and self.rows.setdefault(flaw, key) == key:
                return 404, "no such debit"
            if (verdict, target, headers["X-Overdraft"]) == ("run", 1, "True"):
                if flaw == "keeps the row of a refusal":
                    self.rows[key] = target
                return 409,
            if verdict == "run":
                if flaw == f"{op} takes no lock" or (flaw, target) == ("one lock per operation", 1):
                    time.sleep(RACE_WINDOW_S)
                with self.account_lock:
                    self.balance, self.reserved, self.rows[key] = self.balance + balance, self.reserved + reserved, target
            elif (state, target) == (None, 3) and flaw != "no tombstone":
                self.rows.setdefault(key, 4)
        return 200 if verdict == "run" else verdict,
