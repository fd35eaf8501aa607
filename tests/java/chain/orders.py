"""Sends orders of three steps to the two consumers of docs/modes/sagas.md, and kills everything in turn.

Each order has rows of its own, and a trigger records each change of them.  The consumers reach the cluster through a proxy, which
kills one of them in place of passing its acknowledgement on.  An operator retries orders at any moment, and adds the funds for
those that are suspended.  The refusal that has suspended one then arrives again, as from a redelivered message."""
import collections
import contextlib
import http.server
import json
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from brokers import Broker
from nodes import Cluster
from processes import until
from servers import Servers

STOCK, PAYMENTS = "kafka://events/stock", "rabbitmq://rabbit/amq.default/payments"
OPEN_ORDERS = 100
WHY = {"by": "ann", "reason": "a test"}
ACKNOWLEDGE_MS = 600000  # so that a lost message fails the test, and does not merely roll its order back
# A restarted member takes over its partitions at once, whereas a new one would wait for the session of the dead one.
STATIC_MEMBER = "--spring.kafka.consumer.properties.group.instance.id=stock"
TABLES = """
create table change (number serial, id text, amount int);
create function record_change() returns trigger language plpgsql as $$
begin
    insert into change (id, amount) values (new.id, (to_jsonb(new) ->> tg_argv[0])::int - (to_jsonb(old) ->> tg_argv[0])::int);
    return null;
end $$;
create trigger record after update on item for each row execute function record_change('stock');
create trigger record after update on account for each row execute function record_change('balance');
insert into item select 'a' || n, 5 from generate_series(1, {orders}) n;
insert into account select 'b' || n, case when n % 10 in (3, 5) then 0 else 500 end from generate_series(1, {orders}) n;
insert into item select 'c' || n, case when n % 10 = 7 then 0 else 5 end from generate_series(1, {orders}) n;
"""


class Consumer:
    """A program that is restarted when it has ended, and killed at every `period`th acknowledgement."""

    def __init__(self, start: Callable[[], "subprocess.Popen[bytes]"], period: int) -> None:
        self.start, self.period, self.process = start, period, start()
        self.acknowledgements = self.kills = 0

    def revive(self) -> None:
        if self.process.poll() is not None:
            self.process = self.start()

    def survives_acknowledgement(self) -> bool:
        self.acknowledgements += 1
        if self.acknowledgements % self.period != 0:
            return True
        self.kills += 1
        self.close()
        return False

    def close(self) -> None:
        process = self.process
        process.kill()
        process.wait()


class Operator:
    def __init__(self, servers: Servers) -> None:
        self.servers, self.retries = servers, 0
        self.refusals: dict[str, bytes] = {}  # the latest acknowledgement of a failure, by xid

    def retry(self, number: int) -> None:
        """The order may have ended."""
        status, text = self.servers.cluster.send("POST", f"/api/v1/transaction/o{number}/retry", WHY)
        assert status == 200 or "TXN_DECIDED" in text, text
        self.retries += status == 200

    def add_funds(self, number: int) -> None:
        refusal = self.refusals[f"o{number}"]
        self.servers.psql(f"update account set balance = 500 where id = 'b{number}' and balance = 0")
        self.retry(number)
        status, text = self.servers.cluster.send("POST", "/api/v1/transaction/acknowledge", refusal)
        assert status == 200 and json.loads(text)["data"]["status"] != "SUSPENDED", text


def create_proxy(cluster: Cluster, consumers: dict[str, Consumer], operator: Operator) -> http.server.ThreadingHTTPServer:
    """`consumers` are by the name of a step."""
    with urllib.request.urlopen(f"http://{cluster.list_addresses()[0]}/livez") as response:
        identity = {name: response.headers[name] for name in ("Assent-Cluster", "Assent-Cluster-Generation")}

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version, wbufsize = "HTTP/1.1", -1

        def relay(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if self.path.endswith("/acknowledge") and not consumers[json.loads(body)["branch"]].survives_acknowledgement():
                self.close_connection = True
                return
            if self.path.endswith("/acknowledge") and json.loads(body)["outcome"] == "failure":
                operator.refusals[json.loads(body)["xid"]] = body
            status, text = cluster.send(self.command, self.path, body or None)
            self.send_response_only(status)
            for name, value in {**identity, "Content-Type": "application/json"}.items():
                self.send_header(name, value)
            self.send_header("Content-Length", str(len(text.encode())))
            self.end_headers()
            self.wfile.write(text.encode())

        do_GET = do_POST = relay

        def handle(self) -> None:
            with contextlib.suppress(ConnectionError):  # of a killed consumer
                super().handle()

    return http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)


def submit_order(cluster: Cluster, number: int) -> None:
    steps: list[tuple[str, dict[str, Any]]] = [
        (STOCK, {"item": f"a{number}"}), (PAYMENTS, {"account": f"b{number}", "amount": 60}), (STOCK, {"item": f"c{number}"})]
    on_failure = "suspend" if number % 10 == 5 else "compensate"
    cluster.call("POST", "/transaction/saga", {"xid": f"o{number}", "onFailure": on_failure, "retryCapMs": 2000, "steps": [
        {"actionUrl": url, "compensateUrl": url, "acknowledgeMs": ACKNOWLEDGE_MS, "payload": payload,
         "keepResult": url == PAYMENTS}
        for url, payload in steps]})


def restart_broker(broker: Broker) -> None:
    broker.kill()
    broker.start()


def restart_leader(cluster: Cluster) -> None:
    cluster.kill_leader()
    cluster.start()


def check_order(cluster: Cluster, number: int, changes: list[tuple[str, int]]) -> None:
    """`changes` are the order's, as they were made."""
    saga = cluster.call("GET", f"/transaction/status/o{number}")
    done = [("a", -1), ("b", -60), ("c", -1)][:{3: 1, 7: 2}.get(number % 10, 3)]
    undone = [(row, -amount) for row, amount in reversed(done)] if len(done) < 3 else []
    if number % 10 == 5:
        done.insert(1, ("b", 500))
    assert "outcome" not in saga, saga
    assert (saga["status"], changes) == ("ROLLED_BACK" if undone else "COMMITTED", done + undone), (saga, changes)
    assert saga["results"] == ({"02": {"charged": 60}} if len(done) > 1 else {}), saga


def place_orders(cluster: Cluster, orders: int, consumers: list[Consumer], operator: Operator,
                 faults: dict[int, Callable[[], None]]) -> None:
    """`faults` are by the number of the order that they follow."""
    def has_ended(number: int) -> bool:
        for consumer in consumers:
            consumer.revive()
        status = cluster.call("GET", f"/transaction/status/o{number}")["status"]
        if status == "SUSPENDED" and number % 10 == 5:
            operator.add_funds(number)
        return status in ("COMMITTED", "ROLLED_BACK")

    for number in range(1, orders + OPEN_ORDERS + 1):
        if number <= orders:
            submit_order(cluster, number)
        if number % 7 == 0 and 0 < (retried := number - number % 23) <= orders:  # a new order, or an earlier one
            operator.retry(retried)
        faults.get(number, lambda: None)()
        if (oldest := number - OPEN_ORDERS) > 0:
            until(lambda: has_ended(oldest), f"the order {oldest} ends")  # noqa: B023


def run_orders(servers: Servers, brokers: list[Broker], project: Path, environment: dict[str, str], orders: int) -> None:
    """The more orders, the more kills."""
    cluster, consumers, rounds = servers.cluster, dict[str, Consumer](), 1 + orders // 4000
    operator = Operator(servers)
    servers.psql(TABLES.format(orders=orders))
    with contextlib.ExitStack() as stack:
        proxy = stack.enter_context(create_proxy(cluster, consumers, operator))
        address = f"127.0.0.1:{proxy.server_port}"
        script = project / "payments.py"
        script.write_text(script.read_text().replace(cluster.nodes[0].address, address))
        log = stack.enter_context(open(project / "consumers.log", "wb"))

        def start_program(*command: str) -> "subprocess.Popen[bytes]":
            return subprocess.Popen(command, cwd=project, env=environment, stdout=log, stderr=log)

        stock = Consumer(lambda: start_program("java", "-cp", "target/classes:target/dependency/*", "stock.Stock",
                                               f"--assent.nodes={address}", STATIC_MEMBER), orders * 3 // (2 * rounds) + 1)
        stack.callback(stock.close)
        payments = Consumer(lambda: start_program("python3", "payments.py"), orders // (5 * rounds * rounds) + 1)
        stack.callback(payments.close)
        consumers |= {"01": stock, "02": payments, "03": stock}
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        stack.callback(proxy.shutdown)
        faults: list[Callable[[], None]] = [lambda: restart_leader(cluster), lambda: restart_broker(brokers[0]),
                                            lambda: restart_leader(cluster), lambda: restart_broker(brokers[1])] * rounds
        started = time.monotonic()
        try:
            place_orders(cluster, orders, [stock, payments], operator,
                         {orders * (i + 2) // (len(faults) + 2): fault for i, fault in enumerate(faults)})
        except TimeoutError:
            print((project / "consumers.log").read_text(errors="replace")[-6000:], cluster.ctl("txn", "list", "limit=5").stdout)
            raise
    changes = collections.defaultdict(list)
    for line in servers.psql("select id, amount from change order by number").splitlines():
        row, amount = line.split("|")
        changes[int(row[1:])].append((row[0], int(amount)))
    for number in range(1, orders + 1):
        check_order(cluster, number, changes[number])
    assert stock.kills > 0 and payments.kills > 0 and operator.retries > orders // 10
    print(f"{orders} orders made {sum(map(len, changes.values()))} changes in {time.monotonic() - started:.0f} s, each once\n"
          f"kills: {stock.kills} of the Java consumer, {payments.kills} of the Python one, {2 * rounds} of the leader, "
          f"{rounds} of each broker; {operator.retries} retries by an operator")
