"""Starts PostgreSQL, MariaDB, MySQL and PgBouncer for the Python tests, on free ports of 127.0.0.1.

    with Postgres(["timezone=UTC"]) as server:
        assert server.execute("select 1") == "1"

`settings` replace the defaults, under which commits are not synced.  Logins need no password."""
import contextlib
import glob
import json
import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from processes import PATIENCE_S, free_ports, is_listening, until

POSTGRESQL = max(glob.glob("/usr/lib/postgresql/*/bin/initdb"), default="/usr/lib/postgresql/bin/initdb").removesuffix("/initdb")
# The servers refuse to run as root.
UNPRIVILEGED = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] if os.geteuid() == 0 else []
# deploy/setup.sh says when and why it puts a copy of MariaDB into /opt.
ENVIRONMENT = {"PGCLIENTENCODING": "UTF8", "PATH": f"/opt/assent-mariadb:{os.environ['PATH']}:/usr/sbin",
               "MYSQLD_BOOTSTRAP": "mariadbd"}


class Server(contextlib.AbstractContextManager):
    """A subclass provides initialize(), build_command() and execute().  `resource` registers the server with a cluster."""
    SHUTDOWN = signal.SIGTERM

    def __init__(self, kind, database, user):
        self.port, self.process, self.poolers = free_ports(1)[0], None, []
        self.address, self.database, self.user = f"127.0.0.1:{self.port}", database, user
        self.resource = {"kind": kind, "address": self.address, "database": database, "user": user, "tls": "disable"}
        self.folder = Path(tempfile.mkdtemp(prefix=f"assent-{kind}-"))
        if UNPRIVILEGED:
            shutil.chown(self.folder, "nobody")

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        for pooler in self.poolers:
            pooler.kill()
            pooler.wait()
        self.kill()
        shutil.rmtree(self.folder)

    def write_file(self, name, text):
        (self.folder / name).write_text(text, encoding="utf-8")
        (self.folder / name).chmod(0o644)
        return self.folder / name

    def run_program(self, *command, text=None):
        """Returns its output, or raises OSError."""
        done = subprocess.run([*UNPRIVILEGED, *command], cwd=self.folder, input=text, capture_output=True, encoding="utf-8",
                              timeout=2 * PATIENCE_S, env=ENVIRONMENT, check=False)
        if done.returncode != 0:
            raise OSError(f"{command[0]}: {done.stderr}")
        return done.stdout

    def spawn(self, *command):
        with open(self.folder / "log", "a", encoding="utf-8") as log:
            return subprocess.Popen([*UNPRIVILEGED, *command], cwd=self.folder, stdout=log, stderr=log, env=ENVIRONMENT)

    def start(self):
        def attempt():
            # After kill(), PostgreSQL refuses to start until the old processes are gone.
            if self.process is None or self.process.poll() is not None:
                self.process = self.spawn(*self.build_command())
            return is_listening(self.port) and self.execute("select 1")

        if not (self.folder / "data").exists():
            self.initialize()
        try:
            until(attempt, f"{self.resource['kind']} responds", tolerate=OSError)
        except TimeoutError:
            print((self.folder / "log").read_text(errors="replace")[-3000:])
            raise

    def stop(self):
        if self.process is not None:
            self.process.send_signal(self.SHUTDOWN)
            self.process.wait(PATIENCE_S)

    def kill(self):
        """A crash of all its processes."""
        if self.process is not None and self.process.poll() is None:
            self.process.send_signal(signal.SIGSTOP)  # so that it starts no child meanwhile
            children = subprocess.run(["ps", "-o", "pid=", "--ppid", str(self.process.pid)], capture_output=True, check=False)
            for child in children.stdout.split():
                os.kill(int(child), signal.SIGKILL)
            self.process.kill()
            self.process.wait()


class Postgres(Server):
    """`user` is the superuser.  With `primary`, this is a standby that copies it now.  `programs`: the server's folder."""
    SHUTDOWN = signal.SIGINT

    def __init__(self, settings=(), user="assent", primary=None, programs=POSTGRESQL):
        super().__init__("postgresql", "postgres", user)
        self.programs = programs
        self.settings = ["fsync=off", "max_prepared_transactions=200", "max_connections=200", *settings]
        if primary:
            self.run_program(f"{POSTGRESQL}/pg_basebackup", *primary.login(), "-D", "data", "-R", "-N", "-c", "fast")

    def close(self):
        if self.process is not None:  # unlike kill(), this frees its shared memory
            self.process.send_signal(signal.SIGQUIT)
            self.process.wait(PATIENCE_S)
        super().close()

    def initialize(self):
        self.run_program(f"{self.programs}/initdb", "-D", "data", "-U", self.user, "-A", "trust", "-N", "--no-locale",
                         "-E", "UTF8")

    def build_command(self):
        return [f"{self.programs}/postgres", "-D", "data", "-p", str(self.port), "-h", "127.0.0.1", "-k", "",
                *(f"--{setting}" for setting in self.settings)]

    def login(self, user=None):
        return ["-h", "127.0.0.1", "-p", str(self.port), "-U", user or self.user]

    def build_client(self, database=None, user=None):
        return [f"{POSTGRESQL}/psql", *self.login(user), "-XAtq", "-v", "ON_ERROR_STOP=1", database or self.database]

    def execute(self, sql, database=None, user=None):
        """Returns the rows as text, or raises OSError."""
        return self.run_program(*self.build_client(database, user), text=sql).strip()

    def query(self, sql):
        """The rows, as dictionaries."""
        return json.loads(self.execute(f"select coalesce(json_agg(q), '[]') from ({sql}) q"))

    def dump(self, *options):
        return self.run_program(f"{POSTGRESQL}/pg_dump", *self.login(), *options, self.database)

    @contextlib.contextmanager
    def hold(self, sql):
        """Keeps a transaction open that has run `sql`, which must print nothing."""
        with subprocess.Popen(self.build_client(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
            print(f"begin; {sql}; select 1;", file=session.stdin, flush=True)
            assert session.stdout.readline() == "1\n"
            yield

    def start_pooler(self, user=None):
        """PgBouncer in transaction mode, which resets the session after each transaction.  Returns its port."""
        port = free_ports(1)[0]
        settings = self.write_file(
            f"pooler-{port}.ini", f"[databases]\n* = host=127.0.0.1 port={self.port} user={user or self.user}\n[pgbouncer]\n"
            f"listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n"
            "max_client_conn = 500\npool_mode = transaction\nserver_round_robin = 1\nserver_reset_query_always = 1\n")
        self.poolers.append(self.spawn("pgbouncer", settings))
        until(lambda: is_listening(port), "PgBouncer listens")
        return port

    @contextlib.contextmanager
    def run_pooler(self):
        """Yields the address of a pooler that ends with the block."""
        port, pooler = self.start_pooler(), self.poolers[-1]
        try:
            yield f"127.0.0.1:{port}"
        finally:
            pooler.kill()


class MySql(Server):
    """MariaDB, or MySQL if `mysqld` names its program.  It has the database `bank`."""

    def __init__(self, settings=(), mysqld=None):
        super().__init__("mysql" if mysqld else "mariadb", "bank", "root")
        self.mysqld = mysqld
        self.storage = ["--no-defaults", f"--datadir={self.folder}/data", f"--tmpdir={self.folder}",
                        "--innodb-flush-method=nosync", "--auto-generate-certs=OFF" if mysqld else "--innodb-log-file-size=16M"]
        self.settings = ["innodb-buffer-pool-size=32M", "innodb-flush-log-at-trx-commit=0", "skip-log-bin",
                         "skip-performance-schema", "max-connections=300", *(["mysqlx=OFF"] if mysqld else []), *settings]

    def initialize(self):
        if self.mysqld:
            self.run_program(self.mysqld, *self.storage, "--initialize-insecure")
        else:
            self.run_program("mariadb-install-db", *self.storage, "--auth-root-authentication-method=normal", "--skip-test-db")

    def build_command(self):
        return [self.mysqld or "mariadbd", *self.storage, f"--port={self.port}", "--bind-address=127.0.0.1",
                f"--socket={self.folder}/socket", "--pid-file=pid",
                f"--init-file={self.write_file('init.sql', 'create database if not exists bank;')}",
                *(f"--{setting}" for setting in self.settings)]

    def execute(self, sql, database=None, user=None):
        """Returns the rows as text, or raises OSError."""
        return self.run_program(*self.build_client_command(database, user), text=sql).strip()

    def build_client_command(self, database=None, user=None):
        """From version 11.4 on, MariaDB's client demands TLS unless it is told otherwise."""
        return ["mariadb", "--no-defaults", "--skip-ssl", "--default-character-set=utf8mb4", f"--socket={self.folder}/socket",
                "-NB", "-u", user or self.user, database or self.database]
