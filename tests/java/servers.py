"""The databases, accounts and nodes that the tests of the Java libraries use."""
import contextlib

from databases import MySql, Postgres
from development import DevelopmentNode
from moves import start_pair
from nodes import Cluster
from processes import free_ports

PASSWORD = "secret"
KEY = "0123456789abcdef"
# An account that may not see triggers and routines.
CLERK = f"create user {{0}} identified by '{PASSWORD}'; grant select, insert, update, delete, create on `tenant%`.* to {{0}}"


class Servers(contextlib.ExitStack):
    """Each server has the database `bank` and the account `assent`.  `durable`: they sync their commits."""

    def __init__(self, build, folder, durable=False):
        super().__init__()
        self.build, self.folder, self.durable = build, folder, durable
        self.participant_port = free_ports(1)[0]

    def start_databases(self):
        self.postgresql = self.enter_context(Postgres(["fsync=on"] if self.durable else [], user="postgres"))
        self.mariadb = self.enter_context(MySql(
            ["innodb-flush-method=O_DIRECT", "innodb-flush-log-at-trx-commit=1"] if self.durable else
            ["loose-innodb-snapshot-isolation=ON"]))  # the default since 11.6
        self.postgresql.execute(f"create role assent login password '{PASSWORD}'; create database bank owner assent")
        self.mariadb.execute(f"create user assent@'127.0.0.1' identified by '{PASSWORD}';"
                             "grant all on bank.* to assent@'127.0.0.1'; grant process, references on *.* to assent@'127.0.0.1';"
                             "grant all on `tenant%`.* to assent@'127.0.0.1';" + CLERK.format("clerk@'127.0.0.1'"))

    def start_pooler(self):
        """PgBouncer before the database `pooled`.  Returns its port."""
        self.postgresql.execute("create database pooled owner assent")
        return self.postgresql.start_pooler("assent")

    def start_mysql(self, mysqld):
        """Returns its port."""
        mysql = self.enter_context(MySql(["performance-schema=ON"], mysqld=mysqld))
        mysql.execute(f"create user assent identified by '{PASSWORD}'; grant all on bank.* to assent;"
                      "grant process, references, xa_recover_admin on *.* to assent;"
                      "grant select on performance_schema.data_lock_waits to assent;"
                      "grant all on `tenant%`.* to assent;" + CLERK.format("clerk"))
        return mysql.port

    def psql(self, sql):
        return self.postgresql.execute(sql, "bank", "assent")

    def start_cluster(self, size):
        """Registers the databases as bank-a and bank-b.  Calls to /signed/ of the participant's port are signed."""
        cluster = Cluster(self.build, size, ["--branch-secret", f"http://127.0.0.1:{self.participant_port}/signed/=key"])
        cluster.write_file("key", KEY)
        self.cluster = self.enter_context(cluster)
        self.register_databases(cluster, cluster.write_file("password", PASSWORD))
        cluster.call("POST", "/resource/h2", {"kind": "application"})  # this one also waits for the feature level

    def start_development_node(self):
        """Returns it, with the same databases."""
        node = self.enter_context(DevelopmentNode(f"{self.build}/node/assentd"))
        (self.folder / "password").write_text(PASSWORD)
        self.register_databases(node, self.folder / "password")
        return node

    def register_databases(self, cluster, password_file):
        login = {"database": "bank", "user": "assent", "passwordFile": str(password_file)}
        for name, server in (("bank-a", self.postgresql), ("bank-b", self.mariadb)):
            cluster.call("POST", f"/resource/{name}", server.resource | login)

    def start_pair(self):
        """Two clusters.  Returns their URLs, the CA, an admin's and a client's token, and assentctl."""
        self.postgresql.execute("create database moving owner assent")
        resources = {"db": self.postgresql.resource | {"database": "moving"}, "h2": {"kind": "application"}}
        old, new, token = self.enter_context(start_pair(self.build, resources))
        return [old.nodes[0].url, new.nodes[0].url, str(old.ca), old.token, token, f"{self.build}/client/ctl/assentctl"]

    def start_secure_node(self):
        """Returns its URL.  In `folder`, the CA is certs/ca.pem and the administrator's token is admin-token."""
        secure = self.enter_context(Cluster(self.build, secure=True))
        secure.call("POST", "/resource/h2", {"kind": "application"}, "shop")
        for name in "certs", "admin-token":
            (self.folder / name).symlink_to(secure.folder / name)
        return secure.nodes[0].url
