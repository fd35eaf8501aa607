#!/usr/bin/env python3
"""Compares declared steps with handwritten TCC and with joined XA, and this library with that of an earlier release.

    bench.py BUILD_DIR [--seconds N] [--base COMMIT_OR_FOLDER] [--clients N] [--only GROUP]

The two sides of each comparison run alternately, in one node, PostgreSQL and MariaDB on loopback.  CPU time is that of all
these processes, the service and the caller.  Requests are those to the cluster, and trips those to a database.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import json
import os
import secrets
import subprocess
import sys
import tempfile
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROUNDS = 4
ACCOUNTS = 1000
# Each group has a reference and a candidate, as a library and a workload.
GROUPS = {"tcc": [("new", "handwritten TCC"), ("new", "TCC steps")],
          "hot": [("new", "hot row, joined XA"), ("new", "hot row, saga step")],
          "step": [("base", "TCC steps"), ("new", "TCC steps")],
          "guard": [("base", "guarded call"), ("new", "guarded call")],
          "locked": [("base", "guarded ORM, locked"), ("new", "guarded ORM, locked")],
          "unlocked": [("base", "guarded ORM, unlocked"), ("new", "guarded ORM, unlocked")],
          "xa": [("base", "XA transfer"), ("new", "XA transfer")]}
ADD = "update account set balance = balance + {1} where id = {0}"
counts = collections.Counter()


def count_calls():
    import psycopg
    import pymysql

    import assent

    def count(owner, name, counter):
        original = getattr(owner, name)
        setattr(owner, name, lambda *args, **options: counts.update([counter]) or original(*args, **options))

    count(type(assent.Client("127.0.0.1:1")._transport), "_send", "requests")
    count(psycopg.Connection, "wait", "trips")
    count(pymysql.Connection, "_execute_command", "trips")


def serve(settings):
    """The handwritten participant has no middleware, and the others have one each."""
    import fastapi
    import sqlalchemy
    import uvicorn
    from sqlalchemy.orm import DeclarativeBase, Session, mapped_column

    import assent.fastapi

    engine = sqlalchemy.create_engine(settings["postgresql"].replace("://", "+psycopg://"), pool_size=50)
    apps = {name: fastapi.FastAPI() for name in ("plain", "steps", "joined")}
    guard, unsigned = assent.Guard(key=settings["key"]), assent.Guard(key=None)

    class Base(DeclarativeBase):
        pass

    class Account(Base):
        __tablename__ = "account"
        id = mapped_column(sqlalchemy.Integer, primary_key=True)
        balance = mapped_column(sqlalchemy.BigInteger)

    def add(session, account: int, amount: int):
        session.execute(sqlalchemy.text(ADD.format(":account", ":amount")), {"account": account, "amount": amount})

    def confirm(session, account: int):
        add(session, account, 0)

    def cancel(session, account: int, amount: int):
        add(session, account, -amount)

    def participate(guard, request):
        with Session(engine) as session, guard.enter(session, request) as call:
            if call.first:
                account, amount = call.json()["account"], call.json()["amount"]
                add(session, account, {"confirm": 0, "cancel": -amount}.get(call.op, amount))

    @apps["plain"].post("/plain/try")
    def try_by_hand(request: assent.fastapi.Incoming):
        participate(unsigned, request)

    @apps["plain"].post("/plain/orm/{way}")
    def update_object(way: str, request: assent.fastapi.Incoming):
        with Session(engine) as session, unsigned.enter(session, request) as call:
            if call.first:
                session.get(Account, call.json()["account"], with_for_update=way == "locked" or None).balance += 1

    @apps["plain"].post("/plain/finish")
    def finish_by_hand(request: assent.fastapi.Incoming):
        participate(guard, request)

    apps["plain"].get("/plain/counts")(lambda: counts)
    if hasattr(assent, "Steps"):
        steps = assent.Steps(engine, url=f"{settings['url']}/steps")
        hold = steps.tcc_step(confirm=confirm, cancel=cancel, name="hold")(add)
        credit = steps.saga_step(compensate=cancel, name="credit")(add)
        apps["steps"].add_middleware(assent.fastapi.JoinMiddleware, steps=steps)
        apps["joined"].add_middleware(assent.fastapi.JoinMiddleware, engines={"postgresql": engine})
        body = fastapi.Body()
        apps["steps"].post("/steps/hold")(lambda change=body: hold(**change))
        apps["steps"].post("/steps/credit")(lambda change=body: credit(**change))

        @apps["joined"].post("/joined/credit")
        def credit_joined(change=body):
            with Session(engine) as session, session.begin():
                add(session, **change)

    async def dispatch(scope, receive, send):
        await apps[scope["path"].split("/")[1]](scope, receive, send)

    uvicorn.run(dispatch, port=int(settings["url"].rpartition(":")[2]), log_level="error", lifespan="off",
                timeout_keep_alive=3600)


class Caller:
    """One client.  Its accounts are its own, except for the hot one."""

    def __init__(self, settings, client, number):
        import httpx
        import psycopg
        import pymysql

        import assent.httpx

        self.client, self.url, self.account = client, settings["url"], 2 * number + 1
        self.plain, self.http = (httpx.Client(base_url=self.url, trust_env=False, verify=False, timeout=90) for _ in range(2))
        assent.httpx.intercept(self.http)
        self.first = psycopg.connect(settings["postgresql"])
        self.second = pymysql.connect(host="127.0.0.1", port=settings["mariadb"], user="root", database="bank", ssl_disabled=True)
        self.changes = [{"account": self.account, "amount": -1}, {"account": self.account + 1, "amount": 1}]

    def transfer_by_hand(self, tx):
        for change in self.changes:
            headers = tx.register(f"{self.url}/plain/finish", f"{self.url}/plain/finish", change)
            self.plain.post("/plain/try", json=change, headers=headers).raise_for_status()

    def transfer_with_steps(self, tx):
        for change in self.changes:
            self.http.post("/steps/hold", json=change)

    def transfer_with_xa(self, tx):
        for resource, connection, amount in ("postgresql", self.first, -1), ("mariadb", self.second, 1):
            tx.join(resource, connection)
            connection.cursor().execute(ADD.format(self.account, amount))

    def run(self, workload):
        if workload.startswith("guarded"):
            path = "/plain/try" if workload == "guarded call" else f"/plain/orm/{workload.split()[-1]}"
            headers = {"Assent-Xid": secrets.token_hex(16), "Assent-Branch": "01", "Assent-Op": "action", "Assent-Token": "1"}
            self.plain.post(path, json=self.changes[1], headers=headers).raise_for_status()
            return
        with self.client.transaction("TCC" if workload == "handwritten TCC" else "XA", wait=90) as tx:
            if workload.startswith("hot"):
                self.http.post("/joined/credit" if "XA" in workload else "/steps/credit", json={"account": 0, "amount": 1})
            else:
                {"handwritten TCC": self.transfer_by_hand, "TCC steps": self.transfer_with_steps,
                 "XA transfer": self.transfer_with_xa}[workload](tx)
        assert (tx.state.status, tx.state.outcome) == ("COMMITTED", ""), tx.state


def drive(settings):
    """Reads a workload and its seconds from each line, and prints what it has counted."""
    import assent

    def repeat(caller):
        operations = 0
        while not operations or time.monotonic() < start + seconds:
            caller.run(workload)
            operations += 1
        return operations

    def read_counts():
        return counts + collections.Counter(callers[0].plain.get("/plain/counts").json())

    client = assent.Client(timeout=90)
    callers = [Caller(settings, client, number) for number in range(settings["clients"])]
    with concurrent.futures.ThreadPoolExecutor(len(callers)) as pool:
        for workload, seconds in map(json.loads, sys.stdin):
            before, start = read_counts(), time.monotonic()
            measured = {"operations": sum(pool.map(repeat, callers)), "seconds": time.monotonic() - start}
            print(json.dumps(measured | (read_counts() - before)), flush=True)


def read_cpu_seconds():
    """Of this process's descendants."""
    parents, ticks = {}, {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            fields, pid = path.read_text().rpartition(")")[2].split(), int(path.parent.name)
            parents[pid], ticks[pid] = int(fields[1]), sum(map(int, fields[11:15]))

    def add_up(parent):
        return sum(ticks[pid] + add_up(pid) for pid in parents if parents[pid] == parent)

    return add_up(os.getpid()) / os.sysconf("SC_CLK_TCK")


def start_library(stack, folder, settings):
    from processes import free_ports, is_listening, until

    def start(role, **options):
        command = [sys.executable, __file__, role, json.dumps(settings | {"url": f"http://127.0.0.1:{port}"})]
        process = stack.enter_context(subprocess.Popen(command, env=os.environ | {"PYTHONPATH": str(folder)}, **options))
        stack.callback(process.kill)
        return process

    port = free_ports(1)[0]
    service = start("--serve")
    until(lambda: service.poll() is not None or is_listening(port), "the service listens")
    return start("--drive", stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def measure(driver, workload, seconds):
    before = read_cpu_seconds()
    print(json.dumps([workload, seconds]), file=driver.stdin, flush=True)
    return json.loads(driver.stdout.readline() or sys.exit(f"{workload} has failed")) | {"cpu": read_cpu_seconds() - before}


def find_base(base, folder):
    if Path(base, "assent").is_dir():
        return Path(base).resolve()
    archive = subprocess.run(["git", "archive", base, "client/python"], cwd=HERE.parents[1], check=True, stdout=subprocess.PIPE)
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    return folder / "client/python"


def start_servers(stack, arguments, folder):
    import databases
    import nodes

    import assent

    key = secrets.token_hex(16)
    (folder / "key").touch(0o600)
    (folder / "key").write_text(key)
    cluster = stack.enter_context(nodes.Cluster(arguments.build, options=["--branch-secret", f"http://={folder}/key"]))
    servers = {"postgresql": stack.enter_context(databases.Postgres()), "mariadb": stack.enter_context(databases.MySql())}
    os.environ |= {"ASSENT_ENDPOINTS": cluster.nodes[0].url, "ASSENT_PROPAGATION_KEY": key}
    with assent.Client(timeout=90) as client:
        for name, server in servers.items():
            rows = ", ".join(f"({number}, 0)" for number in range(ACCOUNTS))
            server.execute(f"create table account (id int primary key, balance bigint); insert into account values {rows}")
            client.request("PUT", f"resource/{name}", server.resource)
            client.request("POST", f"resource/{name}/test")  # which creates the table of guard rows
    return {"postgresql": f"postgresql://assent@127.0.0.1:{servers['postgresql'].port}/postgres?sslmode=disable",
            "mariadb": servers["mariadb"].port, "key": key, "clients": arguments.clients}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--seconds", type=float, default=20, help="for each side of a comparison")
    parser.add_argument("--base", default="48c24405", help="the earlier library: a commit, or its folder client/python")
    parser.add_argument("--clients", type=int, default=4, choices=range(1, 33), metavar="N")
    parser.add_argument("--only", choices=GROUPS, action="append")
    arguments = parser.parse_args()
    libraries = {"new": HERE.parents[1] / "client/python"}
    sys.path[:0] = [str(libraries["new"]), str(HERE.parent / "lib")]
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="assent-bench-")))
        libraries["base"], settings = find_base(arguments.base, folder), start_servers(stack, arguments, folder)
        # The default base has no steps.
        groups = [GROUPS[name] for name in arguments.only or [name for name in GROUPS if name != "step"]]
        drivers = {name: start_library(stack, libraries[name], settings) for name in {side[0] for one in groups for side in one}}
        print(f"{'workload':<23}{'library':<9}{'per s':>8}{'CPU ms':>8}{'requests':>10}{'trips':>7}{'rate':>8}{'CPU':>8}")
        for sides in groups:
            totals = {side: collections.Counter() for side in sides}
            for number in range(ROUNDS + 1):  # the first warms up
                for library, workload in sides[::1 if number % 2 else -1]:
                    measured = measure(drivers[library], workload, arguments.seconds / ROUNDS / (1 if number else 2))
                    totals[library, workload].update(measured if number else {})
            figures = [(total["operations"] / total["seconds"], *(total[name] / total["operations"] for name in
                                                                  ("cpu", "requests", "trips"))) for total in totals.values()]
            for (library, workload), (rate, cpu, requests, trips) in zip(sides, figures):
                print(f"{workload:<23}{library:<9}{rate:8.1f}{1000 * cpu:8.2f}{requests:10.1f}{trips:7.1f}"
                      f"{rate / figures[0][0]:8.0%}{cpu / figures[0][1]:8.0%}", flush=True)


if __name__ == "__main__":
    if sys.argv[1:2] in (["--serve"], ["--drive"]):
        count_calls()
        (serve if sys.argv[1] == "--serve" else drive)(json.loads(sys.argv[2]))
    else:
        main()
