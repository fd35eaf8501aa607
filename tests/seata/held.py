"""Rows of enrolled tables that a Java service and SQL both want: whoever holds one keeps the other away.

docs/migrate/seata.md."""
import functools

from databases import Postgres
from processes import until


def try_sql(server, sql):
    """Its rows, or None."""
    try:
        return server.execute(sql).split()
    except OSError:
        return None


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


class PostgreSql(Postgres):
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

    def __init__(self):
        super().__init__()
        self.url = f"jdbc:postgresql://{self.address}/postgres?user=service"

    def run(self, sql):
        return try_sql(self, sql)


def held_for_all(java, cluster, db, kill_leader):
    """The leader dies while the service holds rows."""
    name = db.resource["kind"]
    cluster.call("POST", f"/resource/{name}", db.resource)
    for table in ("account", "undo_log"):
        cluster.call("POST", f"/resource/{name}/at/enrol", {"table": table})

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
            begun = cluster.call("POST", "/transaction/begin", {
                "xid": f"by-sql-{name}", "mode": "AT", "branches": [{"branch": "b", "resource": name}]})
            branch = db.begin.format(begun["preparedIds"]["b"])
            assert db.run(f"begin; {branch}; update account set balance = 7 where id = 4; commit") is not None
        elif what == "refused":
            cluster.call("POST", "/transaction/commit", {"xid": f"by-sql-{name}"})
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
