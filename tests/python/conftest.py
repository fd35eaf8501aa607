import contextlib
import os
import secrets

import pytest
import servers
from processes import until

import assent
from assent._base.harness import harness
from assent._databases import rows as _rows

_rows.CHECK_SECONDS = float("inf")  # some tests count statements
harness.is_active = False  # these tests need the library as a service has it


@pytest.fixture(scope="session")
def postgresql():
    with servers.PostgreSql() as server:
        yield server


@pytest.fixture(scope="session")
def mariadb():
    with servers.MySql() as server:
        yield server


@pytest.fixture(scope="session")
def mysql():
    if "ASSENT_MYSQLD" not in os.environ:
        pytest.skip("MySQL is not installed: ASSENT_MYSQLD names its mysqld")
    with servers.MySql(os.environ["ASSENT_MYSQLD"]) as server:
        yield server


@pytest.fixture
def sqlite(tmp_path):
    return servers.Sqlite(tmp_path / "db")


def pytest_terminal_summary(terminalreporter):
    for report in terminalreporter.stats.get("skipped", []):  # in the form that tests/summary/summary.py reads
        terminalreporter.write_line(f"SKIPPED: {report.longrepr[2].removeprefix('Skipped: ')}")


@pytest.fixture(scope="session")
def cluster():
    with servers.Cluster() as cluster:
        yield cluster


@pytest.fixture
def proxy(assent_node):
    proxy = servers.Proxy(assent_node.url)
    with servers.serve(proxy) as proxy.url, proxy.http:
        yield proxy


def register(client, *databases):
    for database in databases:
        client.request("PUT", f"resource/{database.name}", database.resource | {"sharedWith": "*"})


class Bank:
    """An account with 100 in each of two databases, and a connection to each."""

    def __init__(self, *databases):
        self.servers, self.account = databases, secrets.token_hex(8)
        self.connections = [database.connect() for database in databases]
        for database in databases:
            database.run("insert into account values (%s, 100)", [self.account])

    def sql(self, amount):
        return f"update account set balance = balance + {amount} where id = '{self.account}'"

    def transfer(self, tx, amount=25):
        for server, connection, change in zip(self.servers, self.connections, (-amount, amount)):
            tx.join(server.name, connection)
            servers.execute(connection, self.sql(change))

    def check(self, *balances):
        assert tuple(server.balance(self.account) for server in self.servers) == balances

    def check_connections_are_free(self):
        for server, connection in zip(self.servers, self.connections):
            assert servers.execute(connection, "select 1") == [(1,)]
            connection.commit()

    def close(self):
        for server, connection in zip(self.servers, self.connections):
            with contextlib.suppress(Exception):  # PyMySQL, if it is closed
                connection.close()
            until(lambda: not server.list_prepared(), f"{server.name} has no prepared branch")


@pytest.fixture(scope="session")
def resources(assent_node, postgresql, mariadb):
    with assent.Client(assent_node.url, timeout=90) as client:
        register(client, postgresql, mariadb)
        for database in postgresql, mariadb:
            until(lambda: enrol(client, database), "the table is enrolled for AT")
    return postgresql, mariadb


def enrol(client, database):
    with contextlib.suppress(assent.Error, assent.OutcomeUnknown):  # a busy machine takes longer than a request may
        return client.request("POST", f"resource/{database.name}/at/enrol", {"table": "account"})


@pytest.fixture
def bank(resources):
    with contextlib.closing(Bank(*resources)) as bank:
        yield bank
