"""One transaction over three services: first (Spring) calls middle (Django), which calls last (Spring).

All their requests, to each other and to the cluster, pass a proxy.  A step is the moment before or after one of these
requests.  The test stops one transfer at each step, and then kills a service, so that one start of a JVM covers all steps."""
import concurrent.futures
import contextlib
import http.client
import http.server
import itertools
import json
import re
import subprocess
import sys
import threading
import traceback
import urllib.parse
from pathlib import Path

from processes import PATIENCE_S, START_PATIENCE_S, free_ports, is_listening, until

HERE = Path(__file__).resolve().parent
NAMES = ("first", "middle", "last")
KEY = "k" * 32
HEADER, CLUSTER_HEADER = "Assent-Transaction", "Assent-Cluster"
COMMITTED, UNCHANGED = (-3, 1, 1, 1), (0, 0, 0, 0)
TRANSFERS_MAX = 300
NO_ACCOUNT = -2  # even, and so at PostgreSQL
# The cluster waits this long for a dead first service.
TIMEOUT_S = 10


def send(port, target, headers=None, body=None, method="POST"):
    """Returns status, headers and body, or None without a response."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=5 * PATIENCE_S)) as link:
        try:
            link.request(method, target, body, headers or {})
            response = link.getresponse()
            return response.status, response.getheaders(), response.read()
        except (OSError, http.client.HTTPException):
            return None


class Transfer:
    """It has the accounts `id` to `id + 3`."""

    def __init__(self, id, stop=None):
        self.id, self.stop, self.steps, self.requests = id, stop, [], []
        self.is_stopped, self.released, self.loses_responses = False, threading.Event(), False

    def pass_step(self, step):
        """Once it is stopped, repeated requests wait too."""
        if not self.is_stopped:
            self.steps.append(f"{step} again" if step in self.steps else step)
            self.is_stopped = self.steps[-1] == self.stop
        if self.is_stopped:
            self.released.wait()


class Proxy(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        chain, source = self.server.chain, self.server.source
        # The clients learn the cluster's identity from /livez.
        body, destination = self.read_body(), "api" if self.path.startswith("/livez") else self.path.split("/")[1]
        headers = {name: value for name, value in self.headers.items()
                   if name.lower() not in ("connection", "upgrade", "http2-settings", "transfer-encoding")}
        if destination == "gateway":
            return self.redirect(chain)
        transfer = chain.find_transfer(self.path, body) if self.command == "POST" else None
        if transfer and (caller := re.search(r"parent=(tx-\w+)", self.headers.get(HEADER, ""))):
            chain.xids.setdefault(caller[1], transfer)  # its first step begins it, perhaps after later transfers
        step = f"{source} {self.path.partition('?')[0].rpartition('/')[2] if destination == 'api' else 'calls ' + destination}"
        if transfer:
            if destination != "api":
                transfer.requests.append((self.path, headers))
            transfer.pass_step(f"before {step}")
        if self.path.endswith("/tree") and source == "last":
            chain.lock_polls += 1
        if source in chain.dead:
            return
        response = send(chain.ports[destination], self.path, headers, body, self.command) if destination in chain.ports else (
            200, [], b"")
        if transfer:
            transfer.pass_step(f"after {step}")
        if response is not None and not (transfer and transfer.loses_responses and destination != "api"):
            with contextlib.suppress(ConnectionError):
                self.respond(*response)

    do_GET = do_POST

    def redirect(self, chain):
        """From /gateway/HOST to /gateway/end at that host."""
        host = self.path.partition("?")[0].rpartition("/")[2]
        if host == "end":
            chain.redirected.append(HEADER in self.headers)
        location = f"http://{host}:{self.server.server_port}/gateway/end"
        self.respond(*((404, []) if host == "end" else (307, [("Location", location)])), b"")

    def read_body(self):
        if self.headers.get("Transfer-Encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        assert self.rfile.read(5) == b"0\r\n\r\n"  # the services send each other no body
        return b""

    def respond(self, status, headers, body):
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in ("connection", "transfer-encoding", "content-length"):
                self.send_header(name, value)
        self.send_header(*(("Transfer-Encoding", "chunked") if "mode=cut" in self.path else ("Content-Length", str(len(body)))))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body)


class Chain(contextlib.ExitStack):
    def __init__(self, servers, java, environment):
        super().__init__()
        self.servers, self.java, self.environment = servers, java, environment
        self.ports = dict(zip(NAMES, free_ports(3))) | {"api": servers.cluster.nodes[0].ports["http"]}
        self.proxies, self.processes, self.dead = {}, {}, set()
        self.ids, self.transfers, self.xids, self.latest = itertools.count(0, 4), {}, {}, None
        self.lock_polls, self.redirected = 0, []
        self.threads = self.enter_context(concurrent.futures.ThreadPoolExecutor(64))
        self.callback(self.release)
        for name in NAMES:
            proxy = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy, bind_and_activate=False))
            proxy.chain, proxy.source, proxy.request_queue_size = self, name, 128
            proxy.server_bind()
            proxy.server_activate()
            threading.Thread(target=proxy.serve_forever, daemon=True).start()
            self.callback(proxy.shutdown)
            self.proxies[name] = f"http://127.0.0.1:{proxy.server_port}"
        rows = ", ".join(f"({id}, 100)" for id in range(4 * TRANSFERS_MAX))
        for execute in servers.psql, servers.mariadb.execute:
            execute("create table account (id int primary key, balance bigint not null check (balance >= 0));"
                    f"insert into account values {rows}")
        for resource in "bank-a", "bank-b":
            servers.cluster.ctl("resource", "test", resource, check=True)

    def build_spring_command(self, name):
        listed = ",".join(f"{self.proxies[name]}/{service}" for service in (*NAMES, "gateway", "plain"))
        properties = {"nodes": self.proxies[name], "request-timeout": "300s", "transaction-timeout": "600s",
                      "propagation.services": listed, "propagation.join": name == "last", "datasources.bank-a.primary": True}
        if name == "last":
            properties["propagation.required"] = "/*/credit,/last/deep/**/x*/"
        for resource, url in ("bank-a", "TEST_POSTGRESQL"), ("bank-b", "TEST_MARIADB"):
            login = {"url": self.environment[url], "username": "assent", "password": self.environment["TEST_PASSWORD"]}
            properties |= {f"datasources.{resource}.{key}": value for key, value in (login | {"max-connections": 40}).items()}
        return [*self.java, "assent.chain.Bank", "--server.address=127.0.0.1", f"--server.port={self.ports[name]}",
                "--spring.cloud.compatibility-verifier.enabled=false", "--logging.level.assent=warn",
                *(f"--assent.{key}={value}" for key, value in properties.items())]

    def build_python_command(self, name, module):
        return [self.servers.build / "python/venv/bin/python", "-m", "uvicorn", "--app-dir", HERE,
                "--port", str(self.ports[name]), "--log-level", "warning", "--lifespan", "off", f"{module}:application"]

    def build_command(self, name):
        return self.build_python_command(name, name) if name == "middle" else self.build_spring_command(name)

    def start(self, *names):
        python = self.servers.build / "python"
        for name in names:
            self.dead.discard(name)
            command = self.build_command(name)
            variables = {"ASSENT_PROPAGATION_KEY": KEY, "ASSENT_ENDPOINTS": self.proxies[name],
                         "TEST_MARIADB_PORT": str(self.servers.mariadb.port), "PYTHONPYCACHEPREFIX": str(python / "cache"),
                         "PYTHONPATH": str(HERE.parents[2] / "client/python"), "PYTHONDONTWRITEBYTECODE": ""}
            with open(self.servers.folder / f"{name}.log", "a", encoding="utf-8") as log:
                self.processes[name] = subprocess.Popen(command, env=self.environment | variables, stdout=log, stderr=log)
            self.callback(self.kill, name)
        for name in names:
            until(lambda: self.processes[name].poll() is not None or is_listening(self.ports[name]), f"{name} has started",
                  START_PATIENCE_S)
            assert self.processes[name].poll() is None, f"{name} has ended"

    def kill(self, name):
        self.processes[name].kill()
        self.processes[name].wait()
        self.dead.add(name)

    def release(self):
        for transfer in self.transfers.values():
            transfer.released.set()

    def find_transfer(self, target, body):
        """Only the latest transfer can still begin a transaction without a parent."""
        if not target.startswith("/api/"):
            return self.transfers[int(urllib.parse.parse_qs(target.partition("?")[2])["id"][0])]
        if "xid" not in (fields := json.loads(body)):  # a service has its URL probed
            return None
        return self.xids.setdefault(fields["xid"], self.xids.get(fields.get("parent"), self.latest))

    def create_transfer(self, stop=None):
        self.latest = Transfer(next(self.ids), stop)
        self.transfers[self.latest.id] = self.latest
        return self.latest

    def run(self, transfer, to="middle/credit", mode="", via="builder", fails=False, timeout=600, accounts=()):
        """Returns what the first service reports, or None.  With one or two `accounts`, it makes a call for each."""
        url = f"{self.proxies['first']}/{to}?{urllib.parse.urlencode({'id': transfer.id, 'mode': mode, 'note': 'é +/%'})}"
        calls = dict(zip(("to", "then"), [f"{url}&account={account}" for account in accounts] or [url]))
        query = urllib.parse.urlencode({"id": transfer.id, **calls, "via": via, "timeout": timeout, "fails": fails})
        response = send(self.ports["first"], f"/transfer?{query}")
        return response and response[2].decode()

    def list_transactions(self, query):
        return self.servers.cluster.call("GET", f"/transactions?{query}")["transactions"]

    def await_end(self):
        until(lambda: not self.list_transactions("status=ACTIVE,PREPARING,COMMITTING,ROLLING_BACK"), "all transactions end")
        until(lambda: not self.servers.psql("select gid from pg_prepared_xacts") + self.servers.mariadb.execute("xa recover"),
              "no database keeps a branch")

    def read_changes(self, *transfers):
        """For each transfer: first's account, middle's, and the two of last.  Even ids are in PostgreSQL."""
        sql = "select balance - 100 from account order by id"
        tables = self.servers.psql(sql).split(), self.servers.mariadb.execute(sql).split()
        return [tuple(int(tables[id % 2][id]) for id in range(transfer.id, transfer.id + 4)) for transfer in transfers]


def check_outcomes(chain):
    """Compares what the first service reports with the rows."""
    rolled_back, heuristic = "UnexpectedRollbackException", "HeuristicCompletionException"
    clients = ("builder", "client", "template", "template-builder", "feign", "own-interceptor", "own-customizer",
               "later-interceptor", "product", "scoped")
    cases = [*(({"via": via}, COMMITTED, ["committed"]) for via in clients),
             *(({"via": via, "to": "last/credit", "fails": True}, UNCHANGED, ["ArithmeticException"])
               for via in (*clients, "future", "unknown-client")),
             ({"via": "feign", "mode": "missing"}, UNCHANGED, [rolled_back, "/last/credit has responded with 404"]),
             ({"via": "feign", "to": "plain/credit"}, UNCHANGED, [heuristic]),
             *(({"via": via, "to": "last/credit", "mode": "cut"}, UNCHANGED, [rolled_back, "has done its work before"])
               for via in ("template", "template-builder", "feign")),
             ({"to": "last/credit", "mode": "gateway"}, UNCHANGED, [heuristic]),
             ({"to": "last/lookup"}, (-3, 0, 1, 0), ["committed"]),
             ({"mode": "serializable"}, COMMITTED, ["committed"]),
             ({"mode": "bonus"}, (-3, 1, 2, 1), ["committed"]),
             ({"to": "last/nothing"}, (-3, 0, 0, 0), ["committed"]),
             ({"fails": True}, UNCHANGED, ["ArithmeticException"]),
             ({"via": "webclient"}, UNCHANGED, [rolled_back, "WebClient cannot carry"]),
             ({"mode": "missing"}, UNCHANGED, [rolled_back, "/last/credit has responded with 404"]),
             *(({"mode": mode}, UNCHANGED, [rolled_back, "/last/credit has responded with 500"])
               for mode in ("throw", "overdraw")),
             *(({"mode": mode}, UNCHANGED, [rolled_back, "cannot vote"]) for mode in ("swallow", "late-isolation")),
             *(({"mode": mode}, UNCHANGED, [rolled_back, "after-commit callback"]) for mode in ("event", "hook")),
             ({"to": "first/credit"}, UNCHANGED, [rolled_back, "assent.propagation.join is not enabled"]),
             ({"to": "last/later"}, UNCHANGED, [heuristic]),
             ({"to": "plain/credit"}, UNCHANGED, [heuristic])]
    wrong = []
    for options, changes, texts in cases:
        transfer = chain.create_transfer()
        outcome = chain.run(transfer, **options)
        chain.await_end()
        if (found := chain.read_changes(transfer)) != [changes] or not all(text in outcome for text in texts):
            wrong.append((options, found, outcome))
        flagged = [chain.xids[row["xid"]] for row in chain.list_transactions("outcome=HEURISTIC")]
        if (transfer in flagged) != (heuristic in texts):
            wrong.append((options, "the cluster's outcome differs from the caller's"))
    assert not wrong, wrong


def check_calls(chain):
    transfer = chain.create_transfer()
    transfer.loses_responses = True
    assert "UnexpectedRollbackException" in chain.run(transfer, to="last/credit") and len(transfer.requests) == 1
    chain.await_end()
    assert chain.read_changes(transfer) == [UNCHANGED]

    for to in "third/credit", "lastly/credit":
        transfer = chain.create_transfer()
        assert chain.run(transfer, to=to) == "committed" and HEADER not in transfer.requests[0][1]

    for host, expected in ("127.0.0.1", [True]), ("localhost", []):  # the signed header stays within its origin
        chain.redirected.clear()
        assert chain.run(chain.create_transfer(), to=f"gateway/{host}", via="feign-lookup") != "committed"
        assert chain.redirected == expected, chain.redirected

    transfer = chain.create_transfer()
    assert send(chain.ports["middle"], f"/transfer?id={transfer.id}")[2] == b"COMMITTED"
    assert chain.read_changes(transfer) == [(0, -2, 1, 1)]


def check_required(chain):
    """The last service requires a transaction for /*/credit and /last/deep/**/x*/."""
    for path in ("/last/credit", "/last/credit/", "/last;a=b/credit;c", "/last/%63redit", "//last//credit", "/last/x/../credit",
                 "/./credit", "/last/deep/x", "/last/deep/a/b/xy"):
        status, headers, _ = send(chain.ports["last"], f"{path}?id=0")
        assert status == 400 and "requires a transaction" in dict(headers).get("Assent-Refusal", ""), (path, status)
    for path, expected in ("/last/nothing", 200), ("/last/credits", 404), ("/a/last/credit", 404), ("/last/deep/x/y", 404):
        assert send(chain.ports["last"], path)[0] == expected, path


def check_locks(chain):
    """A wait for an earlier request or a caller fails at once.  One for another transaction lasts until its end or timeout."""
    for offset in 2, 3:
        transfer = chain.create_transfer()
        outcome = chain.run(transfer, to="last/add", accounts=[transfer.id + offset] * 2, timeout=40)
        assert "a lock that an earlier request of the same transaction holds" in outcome, outcome
        chain.await_end()
        assert chain.read_changes(transfer) == [UNCHANGED]

        transfer = chain.create_transfer()
        back = f"{chain.proxies['last']}/last/add?id={transfer.id}&account={transfer.id + offset}"
        outcome = chain.run(transfer, to="last/add", accounts=[f"{transfer.id + offset}&then={urllib.parse.quote(back)}"])
        assert outcome != "committed" and "one of its callers holds" in (chain.servers.folder / "last.log").read_text(), outcome
        chain.await_end()
        assert chain.read_changes(transfer) == [UNCHANGED]

        holder = chain.create_transfer("after first calls last")
        held = chain.threads.submit(chain.run, holder, to="last/add", accounts=[holder.id + offset])
        until(lambda: holder.is_stopped, "the row is locked")
        late = chain.create_transfer()
        assert chain.run(late, to="last/add", accounts=[holder.id + offset], timeout=2) != "committed"
        waiter, polls = chain.create_transfer(), chain.lock_polls
        waited = chain.threads.submit(chain.run, waiter, to="last/add", accounts=[waiter.id + offset, holder.id + offset])
        until(lambda: waited.done() or chain.lock_polls >= polls + 8, "the waiting request has been examined four times")
        holder.released.set()
        assert held.result() == waited.result() == "committed", waited.result()
        chain.await_end()
        assert [changes[offset] for changes in chain.read_changes(holder, late, waiter)] == [2, 0, 1]


def check_deadlocks(chain):
    """Two transfers change two accounts in opposite orders, in one database or in both.  Exactly one of them fails."""
    for offsets in (2, 2), (3, 3), (2, 3):
        accounts, pair, runs = [chain.create_transfer().id + offset for offset in offsets], [], []
        owners = [chain.transfers[account - offset] for account, offset in zip(accounts, offsets)]
        for order in accounts, accounts[::-1]:
            pair.append(chain.create_transfer("after first calls last"))
            runs.append(chain.threads.submit(chain.run, pair[-1], to="last/add", accounts=order, timeout=40))
            until(lambda: pair[-1].is_stopped, "the transfer has prepared a branch")
        for transfer in pair:
            transfer.released.set()
        outcomes = [run.result() for run in runs]
        assert outcomes.count("committed") == 1 and "another transaction, which waits for this one" in str(outcomes), outcomes
        chain.await_end()
        assert [changes[0] for changes in chain.read_changes(*pair)] == [-3 if one == "committed" else 0 for one in outcomes]
        assert [changes[offset] for changes, offset in zip(chain.read_changes(*owners), offsets)] == [1, 1]


def check_migrations(chain):
    """A second request waits behind a schema change, which waits for the first.  It fails unless the migration gives up."""
    for lock_timeout, expected in ("0", "waits behind a schema change"), ("2s", "committed"):
        transfer = chain.create_transfer("after first calls last")
        run = chain.threads.submit(chain.run, transfer, to="last/add", accounts=[transfer.id + 2, NO_ACCOUNT], timeout=40)
        until(lambda: transfer.is_stopped, "the transfer has prepared a branch")
        sql = f"set lock_timeout = '{lock_timeout}'; alter table account alter balance drop default"
        migration = chain.threads.submit(chain.servers.psql, sql)
        until(lambda: migration.done() or chain.servers.psql("select 1 from pg_locks where not granted"), "the migration waits")
        transfer.released.set()
        assert expected in run.result(), run.result()
        assert (migration.exception() is None) == (lock_timeout == "0"), migration.exception()
        chain.await_end()
        assert chain.read_changes(transfer) == [(-3, 0, 1, 0) if expected == "committed" else UNCHANGED]


def check_headers(chain):
    """A header serves one request, once, and only before the decision."""
    def repeat(suffix="", edit=lambda header: header):
        target, headers = transfer.requests[0]
        return send(chain.ports["last"], target + suffix, headers | {HEADER: edit(headers[HEADER])})[0]

    transfer = chain.create_transfer("after first calls last")
    outcome = chain.threads.submit(chain.run, transfer, to="last/credit")
    until(lambda: transfer.is_stopped, "the last service has voted")
    transfer.is_stopped = False  # only its response waits, not the requests that the repetition causes
    assert repeat() == 409 and chain.read_changes(transfer) == [UNCHANGED]
    transfer.released.set()
    assert outcome.result() == "committed" and repeat() == 409
    chain.await_end()
    assert chain.read_changes(transfer) == [(-3, 0, 1, 1)]

    transfer = chain.create_transfer()
    transfer.loses_responses, port = True, chain.ports.pop("last")  # the request does not arrive
    assert chain.run(transfer, to="last/credit") != "committed"
    chain.ports["last"] = port
    chain.await_end()
    assert repeat("0") == repeat(edit=lambda header: header[:-64] + "0" * 64) == 403
    assert repeat(edit=lambda header: header.rpartition(",")[0]) == 400
    assert repeat() == 409 and chain.read_changes(transfer) == [UNCHANGED]


def check_clusters(chain):
    """A caller names its cluster.  A service refuses another before it begins anything, and accepts a caller without one."""
    for via in "builder", "feign":
        transfer = chain.create_transfer("before first calls last")
        outcome = chain.threads.submit(chain.run, transfer, to="last/credit", via=via)
        until(lambda: transfer.is_stopped, "the request is on its way")
        target, headers = transfer.requests[0]
        status, _, body = send(chain.ports["last"], target, headers | {CLUSTER_HEADER: "0123456789abcdef"})
        assert status == 409 and f"this service uses the cluster {headers[CLUSTER_HEADER]}" in body.decode(), body
        del headers[CLUSTER_HEADER]
        transfer.released.set()
        assert outcome.result() == "committed"  # so the refusal has not used up the header
        chain.await_end()
        assert chain.read_changes(transfer) == [(-3, 0, 1, 1)]


def stop_transfer(chain, step, timeout):
    """Returns a transfer that waits at `step`, and its future outcome.  On a slow machine it may time out on its way."""
    for attempt in 1, 4, 12:
        transfer = chain.create_transfer(step)
        outcome = chain.threads.submit(chain.run, transfer, timeout=timeout * attempt)
        until(lambda: transfer.is_stopped or (outcome.done() and outcome.result() != "committed"), step)
        if transfer.is_stopped:
            return transfer, outcome
    raise AssertionError(f"no transfer reaches '{step}': {outcome.result()}")


def check_kills(chain):
    flagged = chain.list_transactions("outcome=HEURISTIC,UNVERIFIED")
    sample = chain.create_transfer()
    assert chain.run(sample) == "committed"
    until(lambda: "after first finished" in sample.steps, "the first service reports its branch")
    steps = list(sample.steps)
    print(f"{len(steps)} steps: {', '.join(steps)}", flush=True)
    # From this step on, the transfer commits without the service.
    for victim, last_needed in (("middle", "after first calls middle"), ("last", "after middle calls last"),
                                ("first", "after first commit")):
        transfers, outcomes = zip(*(stop_transfer(chain, step, TIMEOUT_S if victim == "first" else 600) for step in steps))
        chain.kill(victim)
        chain.release()
        outcomes = [outcome.result() for outcome in outcomes]
        chain.await_end()
        for index, (step, changes, outcome) in enumerate(zip(steps, chain.read_changes(*transfers), outcomes)):
            commits = index >= steps.index(last_needed)
            assert changes == (COMMITTED if commits else UNCHANGED), (victim, step, changes, outcome)
            assert victim == "first" or ("committed" if commits else "UnexpectedRollbackException") in outcome, (step, outcome)
        assert len(chain.list_transactions("outcome=HEURISTIC,UNVERIFIED")) == len(flagged)
        print(f"killed {victim} at each step: {len(steps) - steps.index(last_needed)} transfers committed, "
              f"{steps.index(last_needed)} rolled back", flush=True)
        if victim != "first":
            chain.start(victim)


def check_lookups(chain):
    """The first service has written in PostgreSQL, which has the even accounts."""
    for offset, mode, refusal in (3, "", ""), (2, "", "404"), (3, "write", "404"), (3, "event", "404"), (3, "forbid", "403"):
        transfer = chain.create_transfer()
        outcome = chain.run(transfer, "last/find", mode, via="lookup", accounts=[transfer.id + offset])
        assert (f"has responded with {refusal}" if refusal else "committed") in outcome, (offset, mode, outcome)
        chain.await_end()
        assert chain.read_changes(transfer) == [UNCHANGED if refusal else (-3, 0, 0, 0)]
    assert chain.run(transfer := chain.create_transfer(), mode="find") == "committed"
    chain.await_end()
    assert chain.read_changes(transfer) == [COMMITTED]


def run_chain(servers, java, environment):
    with Chain(servers, java, environment) as chain:
        try:
            chain.start(*NAMES)
            failed = []
            for check in (check_outcomes, check_calls, check_required, check_locks, check_deadlocks,
                          check_migrations, check_headers, check_lookups, check_clusters, check_kills):
                try:
                    check(chain)
                except AssertionError:  # the others still run, since the services are slow to start
                    traceback.print_exc()
                    failed.append(check.__name__)
            assert not failed, failed
        except BaseException:
            for log in servers.folder.glob("*.log"):
                lines = [line for line in log.read_text(errors="replace").splitlines() if not line.startswith("\t")]
                print(f"--- {log.stem}", *lines[-25:], sep="\n", file=sys.stderr)
            raise
