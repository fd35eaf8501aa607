"""Orders under load: a Spring shop calls a FastAPI stock service and a Django bank, with saga steps, TCC steps and XA branches.

Steps and callbacks fail at random, and each service and the leader are killed at random moments.  Every step and callback
records an event in its own local transaction, with the time of the machine's monotonic clock."""
import collections
import concurrent.futures
import contextlib
import itertools
import random
import subprocess
import sys
import threading
import time
from pathlib import Path

from chain.chain import KEY, send
from processes import PATIENCE_S, free_ports, is_listening, until
from servers import PASSWORD, Servers

HERE = Path(__file__).resolve().parent
SERVICES = ("stock", "bank", "shop")
COMPENSATIONS = {"redeem": "restore", "reserve": "release", "hold": "refund", "promise": "revoke"}  # in the order of the steps
WORK = ["open", "redeem", "reserve", "hold", "ship", "promise", "close"]
CONFIRMS = ["award", "collect"]
SUPPLY = 1_000_000
CLIENTS = 3
# The cluster waits this long for a dead shop.
TIMEOUT_S = 20


def count_items(order: int) -> int:
    return 1 + order % 7


class Orders(contextlib.ExitStack):
    def __init__(self, servers: Servers, java: list[str], environment: dict[str, str]) -> None:
        super().__init__()
        self.servers, self.java = servers, java
        self.ports = dict(zip(SERVICES, free_ports(len(SERVICES))))
        self.urls = {name: f"http://127.0.0.1:{port}" for name, port in self.ports.items()}
        self.environment = environment | {
            "ASSENT_PROPAGATION_KEY": KEY, "ASSENT_ENDPOINTS": environment["TEST_NODES"],
            "TEST_STOCK": self.urls["stock"], "TEST_BANK": self.urls["bank"],
            "TEST_MARIADB_PORT": str(servers.mariadb.port), "TEST_POSTGRESQL_PORT": str(servers.postgresql.port),
            "PYTHONPATH": str(HERE.parents[2] / "client/python"), "PYTHONDONTWRITEBYTECODE": "",
            "PYTHONPYCACHEPREFIX": str(servers.build / "python/cache")}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.outcomes: dict[int, str] = {}
        self.ids, self.is_ending = itertools.count(), threading.Event()
        self.threads = self.enter_context(concurrent.futures.ThreadPoolExecutor(CLIENTS + 2))
        self.callback(self.is_ending.set)

    def create_tables(self) -> None:
        events = "create table event (id int, name varchar(20), time bigint);"
        self.servers.psql(f"""{events}
            create table shop (coupons int, redeemed int, points int, promised int, awarded int);
            create table wallet (free int, held int, paid int);
            insert into shop values ({SUPPLY}, 0, {SUPPLY}, 0, 0); insert into wallet values ({SUPPLY}, 0, 0)""")
        self.servers.mariadb.execute(f"{events} create table stock (available int, sold int);"
                                     f"insert into stock values ({SUPPLY}, 0)")
        for resource in "bank-a", "bank-b":
            self.servers.cluster.ctl("resource", "test", resource, check=True)

    def build_command(self, name: str) -> list[str]:
        if name != "shop":
            return [f"{self.servers.build}/python/venv/bin/python", "-m", "uvicorn", "--app-dir", str(HERE),
                    "--port", str(self.ports[name]), "--log-level", "warning", "--lifespan", "off", f"{name}:application"]
        properties = {"server.address": "127.0.0.1", "server.port": self.ports[name], "logging.level.root": "warn",
                      "spring.datasource.url": self.environment["TEST_POSTGRESQL"], "spring.datasource.username": "assent",
                      "spring.datasource.password": PASSWORD, "assent.datasource-resource": "bank-a",
                      "assent.nodes": self.environment["TEST_NODES"], "assent.transaction-timeout": f"{TIMEOUT_S}s",
                      "assent.propagation.services": f"{self.urls['stock']},{self.urls['bank']}"}
        return [*self.java, "assent.shop.Shop", *(f"--{key}={value}" for key, value in properties.items())]

    def start(self, *names: str) -> None:
        for name in names:
            with open(self.servers.folder / f"{name}.log", "a", encoding="utf-8") as log:
                self.processes[name] = subprocess.Popen(self.build_command(name), stdout=log, stderr=log,
                                                        env=self.environment | {"ASSENT_SERVICE_URL": self.urls[name]})
            self.callback(self.kill, name)
        for name in names:
            until(lambda: self.processes[name].poll() is not None or is_listening(self.ports[name]), f"{name} has started",
                  4 * PATIENCE_S)
            assert self.processes[name].poll() is None, f"{name} has ended"

    def kill(self, name: str) -> None:
        self.processes[name].kill()
        self.processes[name].wait()

    def place(self, order: int, failure: str = "", gate: Path | str = "") -> str:
        response = send(self.ports["shop"], f"/orders?order={order}&count={count_items(order)}&failure={failure}&gate={gate}")
        self.outcomes[order] = response[2].decode() if response else "no response"
        return self.outcomes[order]

    def generate_load(self) -> None:
        while not self.is_ending.wait(random.uniform(0, 0.1)):
            if is_listening(self.ports["shop"]):
                failure = random.choice(WORK) if random.random() < 0.4 else ""
                outcome = self.place(next(self.ids), failure)
                assert not (failure and outcome == "committed"), f"an order has committed although {failure} failed"
                if not failure and outcome != "committed":
                    time.sleep(0.5)

    def read_events(self) -> dict[int, list[str]]:
        """For each order, the names in the order of their times."""
        sql = "select concat(time, ' ', id, ' ', name) from event"
        rows = [line.split() for line in f"{self.servers.psql(sql)}\n{self.servers.mariadb.execute(sql)}".splitlines() if line]
        events = collections.defaultdict(list)
        for _, order, name in sorted(rows, key=lambda row: int(row[0])):
            events[int(order)].append(name)
        return events

    def pause_order(self, failure: str, gate: Path) -> concurrent.futures.Future[str]:
        """Returns when all steps of an order have committed.  It then waits for the removal of `gate`."""
        order = next(self.ids)
        future = self.threads.submit(self.place, order, failure, gate)
        until(lambda: future.done() or self.servers.psql(f"select 1 from event where id = {order} and name = 'promise'"),
              "the order has run its steps")
        return future

    def replace(self, victim: str) -> None:
        """Besides the load, one order is between its tries and its cancels, and one between its tries and its confirms."""
        until(lambda: self.place(next(self.ids)) == "committed", "an order commits")
        gate = self.servers.folder / "gate"
        gate.touch()
        paused = [self.pause_order(failure, gate) for failure in ("close", "")]
        time.sleep(random.uniform(0.5, 2))
        if victim == "leader":
            self.servers.cluster.kill_leader()
        else:
            self.kill(victim)
        gate.unlink()
        if victim == "leader":
            self.servers.cluster.start()
        else:
            self.start(victim)
        print(f"killed {victim}; the paused orders:", ", ".join(order.result().partition(":")[0] for order in paused), flush=True)

    def list_transactions(self, query: str) -> list[object]:
        return list(self.servers.cluster.call("GET", f"/transactions?{query}")["transactions"])

    def await_end(self) -> None:
        until(lambda: not self.list_transactions("status=ACTIVE,PREPARING,COMMITTING,ROLLING_BACK"), "all transactions end")
        until(lambda: not self.servers.psql("select gid from pg_prepared_xacts") + self.servers.mariadb.execute("xa recover"),
              "no database keeps a branch")

    def check_rows(self) -> None:
        events, sold, undone = self.read_events(), 0, collections.Counter[int]()
        assert events.keys() <= self.outcomes.keys()
        for order, outcome in self.outcomes.items():
            names = events[order]
            if outcome == "committed" or (outcome == "no response" and "close" in names):
                assert names[:len(WORK)] == WORK and sorted(names[len(WORK):]) == CONFIRMS, (order, outcome, names)
                sold += count_items(order)
            else:
                assert outcome == "no response" or outcome.startswith("rolled back"), (order, outcome, names)
                steps = [step for step in COMPENSATIONS if step in names]
                assert names == steps + [COMPENSATIONS[step] for step in reversed(steps)], (order, outcome, names)
                undone[len(steps)] += 1
        left = SUPPLY - sold
        assert self.servers.psql("select * from shop, wallet") == f"{left}|{sold}|{left}|0|{sold}|{left}|0|{sold}"
        assert self.servers.mariadb.execute("select * from stock") == f"{left}\t{sold}"
        assert not self.list_transactions("outcome=HEURISTIC,UNVERIFIED")
        assert sold and undone[len(COMPENSATIONS)]
        print(f"{len(self.outcomes)} orders, {undone.total()} of them rolled back; by the number of compensations:",
              dict(sorted(undone.items())), flush=True)

    def run(self, rounds: int) -> None:
        self.create_tables()
        self.start(*SERVICES)
        outcome = self.place(next(self.ids))
        assert outcome == "committed", outcome
        clients = [self.threads.submit(self.generate_load) for _ in range(CLIENTS)]
        victims = [*SERVICES, "leader", "stock", "bank", "leader"] * rounds  # a JVM takes longest to start
        for victim in random.sample(victims, len(victims)):
            self.replace(victim)
        self.is_ending.set()
        for client in clients:
            client.result()
        self.await_end()
        self.check_rows()


def run_orders(servers: Servers, java: list[str], environment: dict[str, str], rounds: int) -> None:
    with Orders(servers, java, environment) as orders:
        try:
            orders.run(rounds)
        except BaseException:
            for log in servers.folder.glob("*.log"):
                print(f"--- {log.stem}", *log.read_text(errors="replace").splitlines()[-25:], sep="\n", file=sys.stderr)
            raise
