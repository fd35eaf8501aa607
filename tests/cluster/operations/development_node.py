#!/usr/bin/env python3
"""`assentd dev`: its start and its directory, and waiting, skipping and resetting with and without outbox tables.

    development_node.py BUILD [CHECK...]"""
import json
import os
import secrets
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))
from databases import MySql, Postgres  # noqa: E402
from development import DevelopmentNode  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from participant import Participant  # noqa: E402
from processes import PATIENCE_S, free_ports, until  # noqa: E402

BUILD = Path(sys.argv[1]).resolve()
ASSENTD = BUILD / "node/assentd"
HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS


class Service(Participant):
    """Records its calls.  /down fails, and /slow responds once `released` is set."""

    def __init__(self):
        self.calls, self.released = [], threading.Event()
        super().__init__(self.take_call)

    def take_call(self, call):
        self.calls.append(call)
        if call.path == "/slow":
            self.released.wait(PATIENCE_S)
        return (500, b"broken") if call.path == "/down" else (200, b'{"step":"done"}')

    def list_paths(self):
        return [call.path for call in self.calls]


def run_refused(*arguments):
    done = subprocess.run([ASSENTD, *arguments], capture_output=True, text=True, check=False, timeout=PATIENCE_S)
    assert done.returncode != 0 and not done.stdout, done
    return done.stderr


def idle(node):
    return node.call("POST", "/dev/idle", {"timeoutMs": PATIENCE_S * 1000})["nowMs"]


def skip(node, ms):
    return node.call("POST", "/dev/skip", {"ms": ms, "timeoutMs": PATIENCE_S * 1000})["nowMs"]


def reset(node):
    return node.call("POST", "/dev/reset", {})["nowMs"]


def send(node, xid, url, step=None, **fields):
    return node.call("POST", "/transaction/message", {"xid": xid, "steps": [{"actionUrl": url, **(step or {})}], **fields})


def list_messages(node):
    return node.call("GET", "/dev/messages")["messages"]


def read_status(node, xid):
    return node.call("GET", f"/transaction/status/{xid}")


def is_about(ms, days_ahead):
    return abs(ms - time.time() * 1000 - days_ahead * DAY_MS) < HOUR_MS / 2


def read_instructions(env, stop_signal):
    with subprocess.Popen([ASSENTD, "dev"], stdout=subprocess.PIPE, text=True, env=env) as process:
        first = process.stdout.readline()
        process.send_signal(stop_signal)
        text = first + process.stdout.read()
    assert process.returncode == 0
    return text


def check_start(folder):
    env = {**os.environ, "TMPDIR": str(folder), "ASSENT_HTTP_IDLE_S": "not for it"}
    with DevelopmentNode(ASSENTD, env=env) as node:
        assert node.ready["console"] == f"http://{node.address}/" and node.address.startswith("127.0.0.1:")
        assert len(node.ready["propagationKey"]) >= 32 and len(list(folder.iterdir())) == 1
        assert node.address in run_refused("dev", "--port", node.address.split(":")[1])
    assert not list(folder.iterdir())
    assert "export ASSENT_ENDPOINTS=127.0.0.1:8080\n" in read_instructions(env, signal.SIGINT)
    with socket.create_server(("127.0.0.1", 8080)):
        text = read_instructions(env, signal.SIGHUP)
    assert not list(folder.iterdir())
    assert "export ASSENT_ENDPOINTS=127.0.0.1:" in text and ":8080\n" not in text, text
    assert "export ASSENT_PROPAGATION_KEY=" in text and max(map(len, text.splitlines())) <= 80, text
    assert "0 to 65535" in run_refused("dev", "--port", "65536")
    assert "no option '--http'" in run_refused("dev", "--http", "127.0.0.1:0")
    assert "no option 'data'" in run_refused("dev", "data")


def check_directories(folder):
    data, backup = folder / "data", folder / "backup"
    with DevelopmentNode(ASSENTD, "--data", data) as first:
        send(first, "kept", "kafka://events/orders", delayMs=4 * DAY_MS)
        skip(first, 3 * DAY_MS)
        assert "in use" in run_refused("dev", "--port", "0", "--data", data)
        subprocess.run([BUILD / "client/ctl/assentctl", "--endpoints", first.address, "snapshot", "save", backup],
                       check=True, stdout=subprocess.DEVNULL)
    member = "--id", "1", "--cluster", f"1=127.0.0.1:{free_ports(1)[0]}"
    assert "belongs to a development node" in run_refused(*member, "--data", data, "--insecure", "--http", "127.0.0.1:0")
    assert "backup of a development node" in run_refused("restore", backup, *member, "--data", folder / "restored")
    with DevelopmentNode(ASSENTD, "--data", data) as second:
        assert second.ready["propagationKey"] == first.ready["propagationKey"]
        assert is_about(idle(second), 3) and not list_messages(second)
        skip(second, DAY_MS)
        assert [message["xid"] for message in list_messages(second)] == ["kept"]
    with Cluster(BUILD) as cluster:
        status, text = cluster.send("POST", "/api/v1/dev/reset", {})
        assert status == 409 and "not a development node" in text, text
        status, text = cluster.send("POST", "/api/v1/transaction/message", {"steps": [{"actionUrl": "kafka://events/a"}]})
        assert status == 404, text
        cluster.nodes[0].stop()
        assert "neither empty nor" in run_refused("dev", "--port", "0", "--data", cluster.nodes[0].data)
        cluster.start()


def check_deadlines(node, service):
    send(node, "third", f"{service.url}/third", delayMs=3 * DAY_MS)
    send(node, "first", f"{service.url}/first", delayMs=DAY_MS)
    node.call("POST", "/transaction/saga", {"xid": "second", "onFailure": "compensate", "steps": [
        {"actionUrl": f"{service.url}/book", "compensateUrl": f"{service.url}/second"},
        {"branch": "paid", "acknowledgeMs": 2 * DAY_MS}]})
    assert is_about(idle(node), 0) and service.list_paths() == ["/book"]
    assert is_about(skip(node, 0), 0)
    skip(node, DAY_MS - HOUR_MS)
    assert service.list_paths() == ["/book"]
    assert is_about(skip(node, 4 * DAY_MS + HOUR_MS), 5)
    assert service.list_paths() == ["/book", "/first", "/second", "/third"], service.list_paths()
    for days, xid in enumerate(["first", "second", "third"], 1):
        assert is_about(read_status(node, xid)["finishedUs"] / 1000, days), xid
    assert is_about(skip(node, 395 * DAY_MS), 400)
    assert node.refuse("GET", "/transaction/status/third").startswith("TXN_NOT_FOUND"), "the retention is a cluster's"
    assert "LIMIT: at most 40 years" in node.refuse("POST", "/dev/skip", {"ms": 39 * 365 * DAY_MS})


def check_real_clocks(node, service):
    """A service's clock does not skip, and a test may set it back."""
    skip(node, 3650 * DAY_MS)
    xid = f"tx-{86400:08x}{secrets.token_hex(12)}"
    node.call("POST", "/transaction/step", {"xid": xid, "branch": "step-1", "step": "reserve", "signingKey": "ab" * 32,
                                            "cancelUrl": f"{service.url}/cancel", "payload": {}})
    skip(node, HOUR_MS)
    assert read_status(node, xid)["status"] == "ROLLED_BACK"
    assert is_about(int(service.calls[0].headers["Assent-Signature"].split(",")[0].removeprefix("t=")), 0)


def check_retries(node, service):
    send(node, "failing", f"{service.url}/down", retryBaseMs=HOUR_MS, retryCapMs=HOUR_MS, retryJitter=0)
    idle(node)
    assert len(service.calls) == 1
    skip(node, 10 * HOUR_MS + HOUR_MS // 2)
    assert len(service.calls) == 11 and len(list_messages(node)) == 1


def check_failures(node, service):
    strict = {"allowFailures": False, "timeoutMs": PATIENCE_S * 1000}
    statuses = {"/flaky": [503, 503], "/busy": [425] * 100, "/down": [500] * 100}
    service.respond = lambda call: (service.calls.append(call), ((statuses[call.path] or [200]).pop(), b"{}"))[1]
    send(node, "under-way", f"{service.url}/busy")
    send(node, "heals", f"{service.url}/flaky")
    assert is_about(node.call("POST", "/dev/idle", strict)["nowMs"], 0)
    assert read_status(node, "heals")["status"] == "COMMITTED"
    send(node, "failing", f"{service.url}/down")
    for path, body, attempts in ("/dev/idle", {}, 5), ("/dev/skip", {"ms": 365 * DAY_MS}, 9):
        error = node.refuse("POST", path, {**body, **strict})
        assert f"of failing keeps failing at {service.url}/down (attempt {attempts}): HTTP 500" in error, error
    statuses["/down"].clear()
    assert is_about(node.call("POST", "/dev/idle", strict)["nowMs"], 0)
    assert read_status(node, "failing")["status"] == "COMMITTED"
    statuses["/down"].append(500)
    send(node, "patient", f"{service.url}/down", retryBaseMs=HOUR_MS, retryCapMs=HOUR_MS)
    assert "of patient keeps failing" in node.refuse("POST", "/dev/idle", strict) and is_about(idle(node), 0)


def check_abandoned_skip(node, service):
    send(node, "failing", f"{service.url}/down")
    with ThreadPoolExecutor() as pool:
        skipping = pool.submit(node.refuse, "POST", "/dev/skip", {"ms": 3650 * DAY_MS, "timeoutMs": PATIENCE_S * 1000})
        until(lambda: len(service.calls) > 20, "the skip has begun")
        assert is_about(reset(node), 0)
        assert skipping.result() == "CONFLICT: a reset has ended this wait"


def check_timeout(node, service):
    send(node, "stuck", f"{service.url}/slow")
    for path, body in ("/dev/idle", {}), ("/dev/skip", {"ms": DAY_MS}):
        error = node.refuse("POST", path, {**body, "timeoutMs": 200})
        assert "not idle after 200 ms: the action of stuck waits" in error and f"{service.url}/slow" in error, error
    service.released.set()
    assert is_about(idle(node), 0) and read_status(node, "stuck")["status"] == "COMMITTED"


def check_messages(node, service):
    sent = [("a", "kafka://events/orders", {"payload": {"city": "東京"}, "headers": {"type": "Placed"}}),
            ("b", f"{service.url}/b", {"payload": 7}), ("c", "rabbitmq://bus/orders/new", {"payloadBase64": "/wA="})]
    for xid, url, step in sent:
        send(node, xid, url, step, orderingKey="k")
    idle(node)
    messages = list_messages(node)
    assert [message["headers"].pop("Content-Type") for message in messages][1:] == [
        "application/json", "application/octet-stream"]
    assert messages == [
        {"xid": "a", "url": sent[0][1], "key": "k", "payload": {"city": "東京"}, "headers": {"type": "Placed"}},
        {"xid": "b", "url": sent[1][1], "key": "k", "payload": 7, "headers": {}},
        {"xid": "c", "url": sent[2][1], "key": "k", "payload": None, "headers": {}, "payloadBase64": "/wA="},
    ], messages
    assert read_status(node, "c")["status"] == "COMMITTED"


def check_reset(node, service):
    saga = {"xid": "order", "onFailure": "compensate", "steps": [
        {"actionUrl": f"{service.url}/book", "compensateUrl": f"{service.url}/undo"},
        {"branch": "paid", "acknowledgeMs": 2 * DAY_MS}]}
    incarnations = set()
    for _ in range(2):
        assert node.call("POST", "/transaction/saga", saga, {"Idempotency-Key": "same"})["created"]
        send(node, "event", "kafka://events/orders")
        skip(node, DAY_MS)
        incarnations.add(read_status(node, "order")["incarnation"])
        assert len(list_messages(node)) == 1
        assert is_about(reset(node), 0) and not list_messages(node)
        assert node.refuse("GET", "/transaction/status/order").startswith("TXN_NOT_FOUND")
    send(node, "stuck", f"{service.url}/slow")
    node.refuse("POST", "/dev/idle", {"timeoutMs": 100})
    reset(node)
    service.released.set()
    skip(node, 10 * DAY_MS)
    assert [path for path in service.list_paths() if path != "/slow"] == ["/book", "/book"] and len(incarnations) == 2


def check_processes(node, service):
    """Each one sleeps once, until a date or for a time, and then returns."""
    ended = []

    def run(call):
        process, xid = json.loads(call.body), call.headers["Assent-Xid"]
        position = len(process["journal"])
        node.call("POST", "/process/advance", {
            "xid": xid, "incarnation": call.headers["Assent-Incarnation"], "position": position,
            **({"end": {"result": 1}} if position else {"wait": process["input"]})})
        if position:
            ended.append((xid, process["journal"][0]["atMs"]))
        return 200, b'{"step":"done"}'

    def start(xid, **wait):
        node.call("POST", "/process/start", {"xid": xid, "name": "trip", "url": f"{service.url}/assent/steps/assent-process",
                                             "signingKey": "ab" * 32, "input": wait})

    service.respond = run
    for days in 1, 5:  # the reset ends those of the first round while they sleep
        now_ms = reset(node)
        start("third", untilMs=now_ms + 4 * DAY_MS)
        start("second", timeoutMs=3 * DAY_MS)
        start("first", untilMs=now_ms + 2 * DAY_MS)
        skip(node, days * DAY_MS)
    assert [xid for xid, _ in ended] == ["first", "second", "third"], ended
    assert all(is_about(at_ms, days) for days, (_, at_ms) in enumerate(ended, 2)), ended


def check_web_pages(node, _):
    for headers in {"Origin": "http://shop.example"}, {"Sec-Fetch-Site": "cross-site"}, {"Host": "shop.example"}:
        assert node.refuse("POST", "/dev/reset", {}, headers).startswith("FORBIDDEN")
        assert node.refuse("GET", "/dev/messages", None, headers).startswith("FORBIDDEN")
    node.call("POST", "/dev/idle", {}, {"Origin": f"http://{node.address}"})


def create_outbox(node, database):
    node.call("PUT", "/resource/shop", database.resource)
    return node.call("POST", "/resource/shop/outbox/create", {})["xidPrefix"]


def insert_row(database, payload, **columns):
    values = {"url": "kafka://events/orders", "payload": payload, **columns}
    database.execute(f"insert into assent_outbox ({', '.join(values)}) values {tuple(values.values())}")


def list_payloads(node):
    idle(node)
    return [message["payload"] for message in list_messages(node)]


def use_outbox(node, database):
    prefix = create_outbox(node, database)
    xid = f"{prefix}{int(time.time()):08x}{1:012}"
    assert read_status(node, xid)["status"] == "ROLLED_BACK"
    skip(node, 30 * DAY_MS)
    assert node.refuse("GET", f"/transaction/status/{xid}").startswith("TXN_NOT_FOUND"), "it may have been forgotten"
    node.call("POST", "/transaction/begin", {"xid": "parent", "timeoutMs": 0})
    insert_row(database, "1", xid=xid)
    insert_row(database, "2", ordering_key="k", parent="parent")
    insert_row(database, "3", ordering_key="k")
    insert_row(database, "4", options=json.dumps({"delayMs": DAY_MS}))
    assert list_payloads(node) == [1]
    node.call("POST", "/transaction/commit", {"xid": "parent"})
    assert list_payloads(node) == [1, 2, 3]
    skip(node, DAY_MS)
    assert list_payloads(node) == [1, 2, 3, 4]
    insert_row(database, "5", options=json.dumps({"delayMs": DAY_MS}))
    insert_row(database, "6", parent="unknown")
    idle(node)
    insert_row(database, "7")
    reset(node)
    assert database.execute("select count(*) from assent_outbox") == "0"
    insert_row(database, "8")
    skip(node, 2 * DAY_MS)
    assert list_payloads(node) == [8]


def check_outbox(database):
    with DevelopmentNode(ASSENTD) as node:
        use_outbox(node, database)
    with DevelopmentNode(ASSENTD) as node, Cluster(BUILD) as cluster:
        create_outbox(node, database)
        insert_row(database, "9")
        assert list_payloads(node) == [9]
        database.execute("alter table assent_outbox rename to gone")
        until(lambda: "the outbox table of shop fails: " in node.refuse("POST", "/dev/idle", {"timeoutMs": 200}), "it is named")
        reset(node)
        assert not list_payloads(node)
        database.execute("alter table gone rename to assent_outbox")
        create_outbox(node, database)
        cluster.call("PUT", "/resource/shop", database.resource)
        cluster.ctl("outbox", "claim", "shop", "--by", "ann", "--reason", "checked", check=True)
        insert_row(database, "10", parent="unknown")
        reset(node)
        assert database.execute("select count(*) from assent_outbox") == "1", "a cluster's rows stay"
        assert "another cluster" in node.refuse("POST", "/resource/shop/outbox/create", {})


def main(*names):
    def select(*checks):
        for check in checks:
            if not names or check.__name__.removeprefix("check_") in names:
                print(check.__name__, flush=True)
                yield check

    for check in select(check_start, check_directories):
        with tempfile.TemporaryDirectory() as folder:
            check(Path(folder))
    with DevelopmentNode(ASSENTD) as node:
        for check in select(check_deadlines, check_real_clocks, check_retries, check_failures, check_abandoned_skip,
                            check_timeout, check_messages, check_reset, check_processes, check_web_pages):
            with Service() as service:
                reset(node)
                check(node, service)
    for check in select(check_outbox):
        for server in Postgres, MySql:
            with server() as database:
                check(database)


if __name__ == "__main__":
    isolate_network()  # for the usual ports
    main(*sys.argv[2:])
