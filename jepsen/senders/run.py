#!/usr/bin/env python3
"""Applications in Spring, SQLAlchemy and Django write the same few orders and send each change through the outbox, under faults.

A trigger records each change while the order's row is locked, which gives the commit order.  At the end every recorded change
must have arrived, and no other.  Each must have one id, the first arrivals of an order must follow its history, and its last
record must match its row; in Kafka, also if the senders had stopped at any earlier time.  The exit status is 0
if all that holds."""
import argparse
import collections
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
SOURCES = HERE.parent.parent
sys.path += [str(SOURCES / "tests/lib"), str(SOURCES / "tests/java")]
from brokers import Kafka, RabbitMq  # noqa: E402
from databases import MySql, Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from participant import Call, Participant  # noqa: E402
from processes import until  # noqa: E402

FRAMEWORKS = ["spring", "sqlalchemy", "django"]
FAULTS = ["sender", "leader", "database", "broker", "pause", "outage", "restore"]
ORDERS = 3
COMMITS = 10  # of each framework, before and after each fault
SCHEMA = "create table orders (id int primary key, token varchar(32));" + "".join(
    f"insert into orders values ({number}, '');" for number in range(ORDERS))
POSTGRESQL_HISTORY = """create table history (position serial, id int, token varchar(32));
    create function record() returns trigger language plpgsql as $$ begin
        insert into history (id, token) values (new.id, new.token); return null; end $$;
    create trigger record after update on orders for each row execute function record()"""
MYSQL_HISTORY = """create table history (position serial, id int, token varchar(32));
    create trigger record after update on orders for each row insert into history (id, token) values (new.id, new.token)"""


class Service(contextlib.AbstractContextManager["Service"]):
    """An HTTP receiver in the place of a broker."""
    resource = None

    def __init__(self) -> None:
        self.records: list[tuple[str, bytes]] = []
        self.is_up = True

    def __enter__(self) -> "Service":
        self.server = Participant(self.take_message)
        return self

    def __exit__(self, *_: object) -> None:
        self.server.close()

    def take_message(self, call: Call) -> int:
        if not self.is_up:
            return 500
        self.records.append((f"{call.headers['Assent-Xid']} {call.headers['Assent-Incarnation']}", call.body))
        return 200

    def kill(self) -> None:
        self.is_up = False

    def start(self) -> None:
        self.is_up = True


class Sender:
    def __init__(self, command: list[str], environment: dict[str, str], log: Path) -> None:
        self.command, self.environment, self.log, self.commits = command, environment, log, 0
        self.start()

    def start(self) -> None:
        with open(self.log, "a", encoding="utf-8") as log:
            self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *self.command], env=self.environment,
                                            stdout=subprocess.PIPE, stderr=log, text=True)
        threading.Thread(target=self.count_commits, args=[self.process.stdout], daemon=True).start()

    def count_commits(self, lines: Any) -> None:
        """Spring Boot also logs there."""
        with open(self.log, "a", encoding="utf-8", buffering=1) as log:
            for line in lines:
                if line == "committed\n":
                    self.commits += 1
                elif line != "rolled back\n":
                    log.write(line)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def has_reached(self, commits: int) -> bool:
        assert self.process.poll() is None, f"a sender has ended:\n{self.log.read_text()[-3000:]}"
        return self.commits >= commits


class Run:
    def __init__(self, database: Any, broker: Any, cluster: Cluster) -> None:
        self.database, self.broker, self.cluster = database, broker, cluster
        self.target = create_target(broker, cluster)
        self.senders: list[Sender] = []

    def await_commits(self) -> None:
        for sender, wanted in [(sender, sender.commits + COMMITS) for sender in self.senders]:
            try:
                until(lambda: sender.has_reached(wanted), f"{sender.log.stem} commits", 600)
            except TimeoutError:
                print(sender.log.read_text()[-3000:])
                raise

    def restart_senders(self) -> None:
        for sender in self.senders:
            sender.kill()
            sender.start()

    def inject_sender(self) -> None:
        self.restart_senders()

    def inject_leader(self) -> None:
        self.cluster.kill_leader()
        self.cluster.find_leader()
        self.cluster.start()

    def inject_database(self) -> None:
        self.database.kill()
        self.database.start()

    def inject_broker(self) -> None:
        self.broker.kill()
        self.await_commits()
        self.broker.start()

    def inject_pause(self) -> None:
        """The old leader resumes after its successor has gone on.  Then each sender stands still for a while."""
        leader = self.cluster.find_leader()
        others = [node for node in self.cluster.nodes if node is not leader]
        submitted = sum(node.read_metric("outbox_submitted_total") for node in others)
        leader.process.send_signal(signal.SIGSTOP)
        until(lambda: sum(node.read_metric("outbox_submitted_total") for node in others) > submitted + COMMITS, "another leads")
        leader.process.send_signal(signal.SIGCONT)
        for sender in self.senders:
            sender.process.send_signal(signal.SIGSTOP)
            time.sleep(0.5)
            sender.process.send_signal(signal.SIGCONT)

    def inject_outage(self) -> None:
        """Commits go on, also in processes that start meanwhile."""
        for node in self.cluster.nodes:
            node.kill()
        self.await_commits()
        self.restart_senders()
        self.await_commits()
        self.cluster.start()

    def inject_restore(self) -> None:
        """The lost cluster has delivered the backup's open messages and some later ones, and not the rest."""
        backup = self.cluster.folder / "backup"
        backup.unlink(missing_ok=True)
        self.hold_messages(True)
        self.cluster.ctl("snapshot", "save", str(backup), check=True)
        self.hold_messages(False)
        self.await_commits()
        last = self.database.execute("select coalesce(max(position), 0) from assent_outbox")
        until(lambda: self.count_rows(f"position <= {last}") == 0, "the backup's messages end", 600)
        self.hold_messages(True)
        for node in self.cluster.nodes:
            node.kill()
        for node in self.cluster.nodes:
            shutil.rmtree(node.data)
            node.restore(backup)
        self.cluster.start()
        self.cluster.open_restored()
        self.hold_messages(False)

    def hold_messages(self, holds: bool) -> None:
        self.cluster.ctl("pause" if holds else "resume", "prefix", self.target, check=True)
        if holds:
            self.await_commits()
            until(lambda: self.count_rows("state = 'submitted'") > 0, "some messages wait")

    def count_rows(self, condition: str) -> int:
        return int(self.database.execute(f"select count(*) from assent_outbox where {condition}"))

    def read_records(self) -> list[tuple[str, bytes]]:
        if isinstance(self.broker, Service):
            return self.broker.records
        return [(message.headers["Assent-Message-Id"], message.value) for message in self.broker.read("orders")]

    def find_violations(self) -> list[str]:
        history, arrivals, ids = collections.defaultdict(list), collections.defaultdict(list), collections.defaultdict(set)
        for line in self.database.execute("select concat(id, ' ', token) from history order by position").splitlines():
            history[int(line.split()[0])].append(line.split()[1])
        for message_id, value in (records := self.read_records()):
            event = json.loads(value)
            arrivals[event["id"]].append(event["token"])
            ids[event["token"]].add(message_id)
        violations = [f"{token} arrived under {len(found)} ids" for token, found in ids.items() if len(found) > 1]
        for number in range(ORDERS):
            committed, first = history[number], list(dict.fromkeys(arrivals[number]))
            violations += [f"{token} is lost" for token in set(committed) - set(first)]
            violations += [f"{token} arrived, but has not committed" for token in set(first) - set(committed)]
            if set(first) == set(committed) and first != committed:
                moved = [place for place, (a, b) in enumerate(zip(first, committed), 1) if a != b]
                violations.append(f"order {number}: of its {len(committed)} events, {moved} are out of order")
            if isinstance(self.broker, Kafka):  # elsewhere a paused leader's copy may come late
                rank = {token: i for i, token in enumerate(committed)}
                violations += [f"order {number}: {a} was repeated behind newer records, which did not follow it again"
                               for a, b in zip(arrivals[number], arrivals[number][1:])
                               if rank.get(b, 0) > rank.get(a, 0) + 1]
            if arrivals[number][-1:] != [self.database.execute(f"select token from orders where id = {number}")]:
                violations.append(f"order {number}: its last record does not match its row")
        print(f"{sum(map(len, history.values()))} commits, {len(records)} records, {len(violations)} violations")
        return violations


def build_commands(options: argparse.Namespace) -> dict[str, list[str]]:
    """It may download, so it precedes the isolation of the network."""
    commands = {}
    if "spring" in options.frameworks:
        import java
        path = options.class_path or java.compile_for_script()
        commands["spring"] = ["java", *java.QUICK_START, "-Xmx256m", "-cp", path, "assent.senders.OrderSender"]
    for framework in set(options.frameworks) - {"spring"}:
        subprocess.run([SOURCES / "tests/python/environment.sh", options.build], check=True)
        commands[framework] = [f"{options.build}/python/venv/bin/python", str(HERE / "sender.py"), framework]
    return commands


def create_database(kind: str) -> Any:
    """PostgreSQL commits asynchronously, so a kill loses transactions that were already visible."""
    if kind == "postgresql":
        return Postgres(["synchronous_commit=off", "wal_writer_delay=2000"])
    return MySql(["innodb-flush-log-at-trx-commit=1"], os.environ["ASSENT_MYSQLD"] if kind == "mysql" else None)


def create_target(broker: Any, cluster: Cluster) -> str:
    if isinstance(broker, Service):
        return broker.server.url
    cluster.call("PUT", "/resource/events", broker.resource)
    if isinstance(broker, Kafka):
        broker.create_topic("orders")
        return "kafka://events/orders"
    broker.create_queue("orders", exchange="orders")
    return "rabbitmq://events/orders/changed"


def run_faults(run: Run, options: argparse.Namespace) -> None:
    run.await_commits()
    for fault in options.faults * options.rounds:
        getattr(run, f"inject_{fault}")()
        run.await_commits()
        print(f"{fault}: commits {' '.join(f'{sender.log.stem}={sender.commits}' for sender in run.senders)}", flush=True)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda path: os.path.abspath(str(path)))
    parser.add_argument("--frameworks", nargs="+", choices=FRAMEWORKS, default=FRAMEWORKS)
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    parser.add_argument("--database", choices=["postgresql", "mariadb", "mysql"], default="postgresql")
    parser.add_argument("--broker", choices=["kafka", "rabbitmq", "http"], default="kafka")
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault is injected")
    parser.add_argument("--pause-ms", default="50", help="the mean pause of a writer between its transactions")
    parser.add_argument("--class-path", help="of the compiled Java tests, in place of Maven's")
    return parser.parse_args()


def main() -> int:
    options = parse_options()
    commands = build_commands(options)
    broker = Kafka(options.build) if options.broker == "kafka" else RabbitMq() if options.broker == "rabbitmq" else Service()
    isolate_network()
    with broker, create_database(options.database) as database, Cluster(options.build, 3) as cluster:
        database.execute(SCHEMA + (POSTGRESQL_HISTORY if options.database == "postgresql" else MYSQL_HISTORY))
        cluster.call("PUT", "/resource/shop", database.resource)
        run = Run(database, broker, cluster)
        arguments = [options.database, str(database.port), run.target, str(ORDERS), options.pause_ms]
        environment = os.environ | {"ASSENT_ENDPOINTS": ",".join(cluster.list_addresses()),
                                    "PYTHONPATH": str(SOURCES / "client/python")}
        try:
            for name, command in commands.items():
                run.senders.append(Sender([*command, *arguments], environment, cluster.folder / f"{name}.log"))
            run_faults(run, options)
        finally:
            for sender in run.senders:
                sender.kill()
        until(lambda: database.execute("select count(*) from assent_outbox") == "0" and
              not cluster.call("GET", "/ordering-keys")["keys"], "all is delivered", 600)
        violations = run.find_violations()
    print(*violations[:20], sep="\n")
    return 1 if violations else 0


if __name__ == "__main__":
    sys.exit(main())
