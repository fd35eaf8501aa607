"""Rows of enrolled tables that a Java service and SQL both want: whoever holds one keeps the other away.

docs/how-to/migrate-from-seata.md."""
import functools
import glob
import json
import os
import shutil
import signal
import subprocess
import tempfile
import urllib.error

import processes
from processes import free_ports

until = functools.partial(processes.until, patience_s=120)


class MariaDb:
    """A schema of its own in a server that runs already."""
    begin = "call assent_at_begin('{}', null, null)"
    locks = "select count(*) from assent_at_lock where tbl > 0"

    def __init__(self, server, schema):
        assert server.run(schema.format("c")) is not None
        self.server = server
        self.resource = {"kind": "mariadb", "address": f"127.0.0.1:{server.port}", "database": "c", "user": "root"}
        self.url = (f"jdbc:mysql://127.0.0.1:{server.port}/c?useSSL=false&user=root"
                    "&sessionVariables=@assent_at_seata=1,tx_isolation='READ-COMMITTED'")

    def run(self, sql):
        return self.server.run(f"use c; {sql}")

    def close(self):
        pass


class PostgreSql:
    """A server of our own, on loopback."""
    begin = "select assent_at.begin('{}')"
    locks = "select count(*) from assent_at.lock"
    schema = """
create role service login; alter role service set assent_at.seata = 'yes';
create table account (id int primary key, balance int not null);
create table undo_log (id serial primary key, branch_id bigint not null, xid varchar(128) not null, context varchar(128) not null,
  rollback_info bytea not null, log_status int not null, log_created timestamp(0) not null, log_modified timestamp(0) not null,
  unique (xid, branch_id));
grant all on account, undo_log, undo_log_id_seq to service;
insert into account select n, 1000 from generate_series(1, 100) n;
"""

    def __init__(self, programs):
        self.port = free_ports(1)[0]
        self.folder = tempfile.mkdtemp(prefix="assent-seata-pg-")
        become = []
        if os.geteuid() == 0:  # it refuses to run as root
            become = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
            shutil.chown(self.folder, "postgres")
        subprocess.run([*become, f"{programs}/initdb", "-D", f"{self.folder}/data", "-U", "assent", "-A", "trust", "-N"],
                       check=True, cwd=self.folder, stdout=subprocess.DEVNULL)
        with open(f"{self.folder}/log", "w", encoding="utf-8") as log:
            self.server = subprocess.Popen(
                [*become, f"{programs}/postgres", "-D", f"{self.folder}/data", "-p", str(self.port), "-h", "127.0.0.1",
                 "-k", self.folder, "-c", "fsync=off"], cwd=self.folder, stdout=log, stderr=log)
        until(lambda: self.run("select 1") is not None, "PostgreSQL answers")
        assert self.run(self.schema) is not None
        self.resource = {"kind": "postgresql", "address": f"127.0.0.1:{self.port}", "database": "postgres", "user": "assent"}
        self.url = f"jdbc:postgresql://127.0.0.1:{self.port}/postgres?user=service"

    def run(self, sql):
        """Its rows, or None."""
        done = subprocess.run(["psql", "-X", "-q", "-A", "-t", "-h", "127.0.0.1", "-p", str(self.port), "-U", "assent",
                               "-v", "ON_ERROR_STOP=1", "postgres"], input=sql, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                              text=True, check=False)
        return done.stdout.split() if done.returncode == 0 else None

    def close(self):
        self.server.send_signal(signal.SIGQUIT)
        self.server.wait()
        shutil.rmtree(self.folder)


def postgresql_programs():
    """Where they are; None: not installed."""
    return next((os.path.dirname(path) for path in glob.glob("/usr/lib/postgresql/*/bin/initdb")), None)


def held_for_all(java, cluster, db, kill_leader):
    """The leader dies while the service holds rows."""
    name = db.resource["kind"]
    cluster.post(f"/api/v1/resource/{name}", db.resource)

    def enrol(table):
        try:
            return cluster.post(f"/api/v1/resource/{name}/at/enrol", {"table": table})
        except urllib.error.HTTPError:  # a busy machine takes longer than a request may
            return None

    for table in ("account", "undo_log"):
        until(functools.partial(enrol, table), f"{table} is enrolled")

    def write(row):
        return db.run(f"update account set balance = balance + 1 where id = {row}") is not None

    def balance(row):
        return int(db.run(f"select balance from account where id = {row}")[0])

    def step(what):
        if what == "held":
            before.append(balance(1))
            assert not write(1) and not write(2) and write(3), "the wrong rows are held"
            kill_leader()
            assert not write(1), "a row was let go"
        elif what in ("committed", "back"):
            for row in (1, 2):
                until(functools.partial(write, row), "the row is free")
            assert balance(1) == before[-1] + (1 if what == "committed" else 21), "somebody else's change was lost"
        elif what == "others":
            begun = json.loads(cluster.post("/api/v1/transaction/begin", {
                "xid": f"by-sql-{name}", "mode": "AT", "branches": [{"branch": "b", "resource": name}]}))
            branch = db.begin.format(begun["data"]["preparedIds"]["b"])
            assert db.run(f"begin; {branch}; update account set balance = 7 where id = 4; commit") is not None
        elif what == "refused":
            cluster.post("/api/v1/transaction/commit", {"xid": f"by-sql-{name}"})
            until(lambda: write(4), "the row is free")

    before: list[int] = []
    program = java.start("held", db.url)
    for line in program.stdout:
        if line.startswith("step "):
            step(line.split()[1])
            program.stdin.write("\n")
            program.stdin.flush()
    assert program.wait() == 0, f"the client says why in {java.folder}/held.log"
    until(lambda: db.run(db.locks) == ["0"], "no lock is left")
    print(f"ok held for all: {name}")
