"""Servers of the tests' own, on loopback: databases, a secured cluster, a participant and a proxy that loses traffic."""
import contextlib
import os
import sqlite3
from pathlib import Path

import aiomysql
import databases
import httpx
import nodes
import psycopg
import pymysql
from participant import Participant
from processes import until

import assent

SOURCES = Path(__file__).resolve().parents[2]
IDENTITY = dict.fromkeys(["Assent-Cluster", "Assent-Cluster-Generation"], "0123456789abcdef")  # for a mock of a node


class Server:
    """A database server with a table `account`."""

    def __enter__(self):
        super().__enter__()
        self._idle = {}
        self.name = self.resource["kind"]
        self.run("create table account (id varchar(64) primary key, balance bigint not null check (balance >= 0))")
        with contextlib.closing(self.connect()) as connection:
            assent.Guard(key=None).create_table(connection)
        return self

    def __exit__(self, *exception):
        for connection in self._idle.pop(os.getpid(), ()):
            connection.close()
        return super().__exit__(*exception)

    def run(self, sql, values=None):
        """It keeps its connections, because opening one costs more than most tests' statements."""
        idle = self._idle.setdefault(os.getpid(), [])  # a test may fork
        try:
            connection = idle.pop()
        except IndexError:
            connection = self.connect(autocommit=True)
        with contextlib.ExitStack() as stack:
            stack.callback(connection.close)
            rows = execute(connection, sql, values)
            stack.pop_all()
        idle.append(connection)
        return rows

    def balance(self, account):
        return self.run("select balance from account where id = %s", [account])[0][0]


def execute(connection, sql, values=None):
    cursor = connection.cursor()
    cursor.execute(sql, *([values] if values else []))
    return list(cursor.fetchall()) if cursor.description else None


class PostgreSql(Server, databases.Postgres):
    def __init__(self):
        super().__init__()
        self.dsn = f"host=127.0.0.1 port={self.port} user=assent dbname=postgres sslmode=disable"
        self.url = f"postgresql+psycopg://assent@127.0.0.1:{self.port}/postgres"

    def connect(self, **options):
        return psycopg.connect(self.dsn, **options)

    async def connect_async(self):
        return await psycopg.AsyncConnection.connect(self.dsn)

    @contextlib.contextmanager
    def run_pooler(self):
        with super().run_pooler() as address:
            yield self.dsn.replace(str(self.port), address.split(":")[1])

    def list_prepared(self):
        return self.run("select gid from pg_prepared_xacts")

    def kill_session(self, connection):
        self.run("select pg_terminate_backend(%s, 60000)", [connection.info.backend_pid])


class MySql(Server, databases.MySql):
    def __init__(self, mysqld=None):
        # AT on MySQL needs the first.  The second is MariaDB's default since 11.6.
        super().__init__(["performance-schema=ON" if mysqld else "loose-innodb-snapshot-isolation=ON"], mysqld)
        self.options = {"host": "127.0.0.1", "port": self.port, "user": "root", "db": "bank"}
        self.url = f"mysql+pymysql://root@127.0.0.1:{self.port}/bank"

    def connect(self, **options):
        return pymysql.connect(host="127.0.0.1", port=self.port, user="root", database="bank", ssl_disabled=True, **options)

    async def connect_async(self):
        return await aiomysql.connect(**self.options)

    def list_prepared(self):
        return self.run("xa recover")

    def kill_session(self, connection):
        self.kill_thread(connection.thread_id())

    def kill_thread(self, session):
        self.run(f"kill {session}")
        until(lambda: not self.run(f"select 1 from information_schema.processlist where id = {session}"), "it has ended")


class Sqlite:
    name = "sqlite"

    def __init__(self, path):
        self.path, self.url = path, f"sqlite:///{path}"
        self.run("create table account (id text primary key, balance int check (balance >= 0))")
        with contextlib.closing(self.connect()) as connection:
            assent.Guard(key=None).create_table(connection)

    def connect(self, autocommit=False):
        connection = sqlite3.connect(self.path, timeout=60, isolation_level=None if autocommit else "")
        connection.execute("pragma synchronous = off")
        return connection

    def run(self, sql, values=None):
        with contextlib.closing(self.connect(autocommit=True)) as connection:
            return execute(connection, sql, values)


class Cluster(nodes.Cluster):
    """Three nodes with TLS and authentication."""

    def __init__(self):
        super().__init__(os.environ["ASSENT_BUILD_DIR"], 3, secure=True)
        self.urls = [node.url for node in self.nodes]

    def connect(self, **options):
        return assent.Client(**{"nodes": self.urls, "tls": self.ca, "token": self.token, "timeout": 90} | options)


@contextlib.contextmanager
def serve(respond):
    """`respond` gets an assent.Request and returns status, body and optional headers, or None to close the connection."""
    with Participant(lambda call: respond(assent.Request(*call))) as server:
        yield server.url


class Proxy:
    """Forwards to a node.  For a path in `faults` it calls that function instead, with one that forwards."""

    def __init__(self, node):
        self.http, self.faults, self.seen = httpx.Client(base_url=node, trust_env=False, verify=False, timeout=60), {}, []
        self.identity = {}

    def __call__(self, request):
        def forward():
            headers = {name: value for name, value in request.headers.items() if name != "Host"}
            response = self.http.request(request.method, request.target, headers=headers, content=request.body)
            self.identity = {name: value for name, value in response.headers.items() if name.startswith("assent-cluster")}
            return response.status_code, response.content

        path = request.target.removeprefix("/api/v1/").partition("?")[0]
        if path != "/livez":  # a client's question for the cluster's identity
            self.seen.append((path, request.headers.get("Idempotency-Key")))
        response = self.faults[path](forward) if path in self.faults else forward()
        return response and (*response[:2], self.identity | dict(*response[2:]))

    def lose_responses(self, path, count):
        left = iter(range(count))

        def fault(forward):
            response = forward()
            return response if next(left, None) is None else None

        self.faults[path] = fault
