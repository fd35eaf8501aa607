"""Starts assentd for the Python tests, on free ports of 127.0.0.1.

    with Cluster(build, size=3, options=["--alert-after", "1"]) as cluster:
        cluster.call("POST", "/transaction/begin", {"xid": "t"})
        cluster.kill_leader()
        cluster.start()

Nodes run in `cluster.folder`, so options can name files that were written there before the `with` statement."""
import contextlib
import http.client
import json
import os
import shutil
import signal
import ssl
import subprocess
import tempfile
import uuid
from pathlib import Path

from isolation import mount_tmpfs
from processes import PATIENCE_S, free_ports, until

# A node that gets no CPU for a moment must not lose its leadership.
ELECTION_MS = 2000


class Node:
    """`ports` has "http", "rpc" and the cluster's further listeners."""

    def __init__(self, cluster, number, ports=None):
        self.cluster, self.number, self.process = cluster, number, None
        self.joins = False  # True: --join in place of --cluster
        self.program = f"{cluster.build}/node/assentd"
        self.data, self.log = cluster.folder / str(number), cluster.folder / f"{number}.log"
        self.ports = dict(zip(cluster.listeners, ports or free_ports(len(cluster.listeners))))

    @property
    def address(self):
        return f"127.0.0.1:{self.ports['http']}"

    @property
    def url(self):
        return f"{'https' if self.cluster.tls else 'http'}://{self.address}"

    def identify(self):
        members = ",".join(f"{i + 1}=127.0.0.1:{port}" for i, port in enumerate(self.cluster.peers))
        own = f"127.0.0.1:{self.cluster.peers[self.number - 1]}"
        return ["--id", str(self.number), "--data", str(self.data),
                *(["--join", "--raft-listen", own] if self.joins else ["--cluster", members])]

    def build_command(self, *more):
        """An option of the cluster replaces a default, and one in `more` replaces both."""
        words = ["--name", f"node-{self.number}", "--election-ms", ELECTION_MS, "--log-presize-mb", 0,
                 *(word for name, port in self.ports.items() for word in (f"--{name}", f"127.0.0.1:{port}"))]
        words += ["--peer-name", "127.0.0.1"] if self.joins and self.cluster.tls else []
        for options in self.cluster.options, more:
            for option in set(options) & {word for word in words if str(word).startswith("--")}:
                del words[words.index(option):words.index(option) + 2]
            words += options
        return [self.program, *self.identify(), *map(str, words), *([] if "--tls-cert-file" in words else ["--insecure"])]

    def start(self, *more):
        with open(self.log, "a", encoding="utf-8") as log:
            self.process = subprocess.Popen(self.build_command(*more), cwd=self.cluster.folder, env=self.cluster.env,
                                            stdout=log, stderr=log)

    def run_refused(self, *more):
        """Starts a node that must refuse these options, and returns its message."""
        done = subprocess.run(self.build_command(*more), cwd=self.cluster.folder, capture_output=True, text=True,
                              timeout=PATIENCE_S, check=False)
        assert done.returncode > 0 and "Sanitizer" not in done.stderr, done
        return done.stderr

    def restore(self, backup, *more):
        subprocess.run([self.program, "restore", backup, *self.identify(), *more], check=True, stdout=subprocess.DEVNULL)

    @contextlib.contextmanager
    def mount_volume(self, size):
        """Mounts a tmpfs as the data directory, and yields a function that resizes it.  The node ends before it is unmounted."""
        self.data.mkdir()
        with mount_tmpfs(self.data, size) as resize:
            try:
                yield resize
            finally:
                if self.process:
                    self.process.terminate()
                    self.process.wait(PATIENCE_S)

    def adopt_state(self, source):
        """Stops a node of another cluster, and gives its state to this stopped one."""
        source.stop()
        shutil.rmtree(self.data / "state/rocksdb")
        shutil.copytree(source.data / "state/rocksdb", self.data / "state/rocksdb")

    def diverge(self):
        """Restarts the node with the state of another cluster, to which it applies the rest of its own log."""
        self.stop()
        with Cluster(self.cluster.build) as other:
            other.call("POST", "/lamport/tick", {"clock": "foreign"})
            self.adopt_state(other.nodes[0])
        self.start()

    def wait(self):
        """Returns the exit status."""
        status, self.process = self.process.wait(PATIENCE_S), None
        return status

    def stop(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        status = self.wait()
        assert status == (-how if how == signal.SIGKILL else 0), f"node {self.number} ended with {status}"

    def kill(self):
        self.stop(signal.SIGKILL)

    def check_alive(self):
        assert self.process is None or self.process.poll() is None, f"node {self.number} ended with {self.process.returncode}"

    def read_log(self, start=0):
        """From the byte `start` on; empty before the first start."""
        return self.log.read_bytes()[start:].decode(errors="replace") if self.log.exists() else ""

    def request(self, method, path, body=None, headers=None):
        """One attempt.  Returns status and text; the status is 0 without a response.  `body` is a value, or JSON as bytes."""
        tls, token = self.cluster.tls, self.cluster.token
        link = (http.client.HTTPSConnection(self.address, timeout=PATIENCE_S, context=tls) if tls else
                http.client.HTTPConnection(self.address, timeout=PATIENCE_S))
        try:
            link.request(method, path, body if body is None or isinstance(body, bytes) else json.dumps(body),
                         {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {}),
                          **(headers or {})})
            response = link.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException):
            return 0, ""
        finally:
            link.close()

    def read_view(self):
        """The cluster as this node sees it; empty without a response."""
        status, text = self.request("GET", "/api/v1/cluster")
        return json.loads(text)["data"] if status == 200 else {}

    def read_metric(self, name):
        lines = self.request("GET", "/metrics")[1].splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(f"assent_{name} "))

    def await_ready(self):
        until(lambda: self.check_alive() or self.request("GET", "/readyz")[0] == 200, f"node {self.number} is ready")


class Cluster(contextlib.AbstractContextManager):
    """`listeners` names further options that take an address, such as "seata".  `secure` calls secure().  A cluster from a
    `backup` is opened when it starts, unless it is to stay `closed`.  `folder` and the ports `peers` are for data
    that exists already."""

    def __init__(self, build, size=1, options=(), listeners=(), secure=False, backup=None, env=None, closed=False,
                 folder=None, peers=None):
        self.build, self.options, self.env = os.path.abspath(build), list(options), env
        self.folder = folder or Path(tempfile.mkdtemp(prefix="assent-cluster-"))
        self.listeners, self.peers = ["http", "rpc", *listeners], peers or free_ports(size)
        self.tls = self.token = None
        self.ca = self.folder / "certs/ca.pem"
        self.companions, self.opens = [], backup is not None and not closed
        self.nodes = [Node(self, i + 1) for i in range(size)]
        if secure:
            self.secure()
        for node in self.nodes if backup else []:
            node.restore(backup)

    def open_restored(self):
        """Opens a restored or recovered cluster, whose counters keep their values."""
        for words in ("clock", "advance", "--margin", "0"), ("namespace", "confirm", "all=true"):
            self.ctl(*words, "--by", "ann", "--reason", "restored", check=True)

    def __enter__(self):
        try:
            self.start()
            if self.opens:
                self.open_restored()
        except BaseException:
            self.close(failed=True)
            raise
        return self

    def __exit__(self, failure, *_):
        self.close(failed=failure is not None)

    def close(self, failed=False):
        """Fails unless the nodes stop cleanly, which includes the leak check.  A failure shows the ends of their logs."""
        running = [node for node in self.nodes if node.process]
        for process in self.companions + [node.process for node in running]:
            # SIGCONT goes first.  During the leak check at exit, it would cancel the stop that the
            # checker waits for, and the process would never end.
            process.send_signal(signal.SIGCONT)
            process.terminate()
        for process in self.companions:
            process.wait(PATIENCE_S)
        # SIGTERM ends a node that is still starting.
        statuses = {node.wait() for node in running} - {0, -signal.SIGTERM, -signal.SIGKILL}
        for node in self.nodes if failed or statuses else []:
            print(f"--- node {node.number}\n{node.read_log()[-3000:]}")
        shutil.rmtree(self.folder)
        assert failed or not statuses, f"nodes ended with {statuses}"

    def write_file(self, name, text, mode=0o600):
        (self.folder / name).touch()
        (self.folder / name).chmod(mode)
        (self.folder / name).write_text(text, encoding="utf-8")
        return self.folder / name

    def secure(self, token=None):
        """From their next start the nodes use TLS and authentication.  Requests carry the administrator's token."""
        subprocess.run([f"{self.build}/client/ctl/assentctl", "cert", "init", "--dir", self.ca.parent, "127.0.0.1"],
                       check=True, stdout=subprocess.DEVNULL)
        self.tls, self.token = ssl.create_default_context(cafile=self.ca), token or os.urandom(32).hex()
        self.options += ["--tls-cert-file", "certs/node-1.pem", "--tls-key-file", "certs/node-1-key.pem",
                         "--peer-ca-file", self.ca, "--admin-token-file", self.write_file("admin-token", self.token)]

    def start(self):
        """Starts the nodes that do not run, and waits until all are ready."""
        for node in self.nodes:
            if node.process is None:
                node.start()
        for node in self.nodes:
            node.await_ready()

    def spawn(self, *command, **options):
        """Starts a program that ends with the cluster."""
        self.companions.append(subprocess.Popen(command, **options))
        return self.companions[-1]

    def start_bank(self, accounts, listen="127.0.0.1:0"):
        """Returns the process and the address of a demonstration bank.  The same accounts start the same bank again."""
        bank = self.spawn(f"{self.build}/client/demo/assent-demo", "bank", "--listen", listen, "--data", self.folder / accounts,
                          "--accounts", accounts, stdout=subprocess.PIPE, text=True)
        return bank, bank.stdout.readline().split()[-1]

    def list_addresses(self, listener="http"):
        return [f"127.0.0.1:{node.ports[listener]}" for node in self.nodes]

    def find_leader(self):
        """Waits until a running node names itself."""
        return until(lambda: next((node for node in self.nodes if node.process and
                                   node.read_view().get("leaderId") == node.number), None), "a node leads")

    def kill_leader(self):
        leader = self.find_leader()
        leader.kill()
        return leader

    def send(self, method, path, body=None, namespace=""):
        """Status and text of the first definite response of any node, across elections."""
        headers = {**({"X-Assent-Namespace": namespace.encode()} if namespace else {}),
                   **({"Idempotency-Key": uuid.uuid4().hex} if method != "GET" else {})}

        def attempt():
            for node in self.nodes:
                status, text = node.request(method, path, body, headers)
                if status not in (0, 501, 503, 504) or "ARCHIVE_UNAVAILABLE" in text:  # 501: an upgrade is under way
                    return status, text
            return None

        return until(attempt, f"a node responds to {method} {path}")

    def call(self, method, path, body=None, namespace=""):
        """The data of a successful response of /api/v1."""
        status, text = self.send(method, f"/api/v1{path}", body, namespace)
        assert status < 300, f"{method} {path}: {status} {text}"
        return json.loads(text)["data"]

    def ctl(self, *arguments, check=False):
        """Runs assentctl as the administrator."""
        login = {"ASSENT_CA_FILE": str(self.ca), "ASSENT_TOKEN": self.token} if self.tls else {}
        done = subprocess.run([f"{self.build}/client/ctl/assentctl", "--endpoints", ",".join(node.url for node in self.nodes),
                               "--timeout", str(PATIENCE_S), *arguments], env=os.environ | login, capture_output=True,
                              encoding="utf-8", timeout=3 * PATIENCE_S, check=False)
        assert done.returncode == 0 or not check, done
        return done
