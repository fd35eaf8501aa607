"""The services of the suite, each with its database and its two proxies."""
import contextlib
import json
import os
import re
import ssl
import subprocess
import uuid

from processes import START_PATIENCE_S, free_ports, until
from proxy import Proxy, Request, Response, Uplink, send, split_batch

KEY = "0123456789abcdef0123456789abcdef"
ENDS = "COMMITTED", "ROLLED_BACK"
# The proxies hold several calls until a fault.  Their timeouts would open the breaker, which keeps the others from arriving.
NODE_OPTIONS = ["--branch-breaker-failures", "0"]


def draw_id():
    return f"id{uuid.uuid4().hex[:12]}"


class Service:
    """`gateway` is its public address, and `uplink` its address of the cluster.

    `label` is a language, perhaps with a colon and a stack.  The label `old` stands for the library of the last release."""

    def __init__(self, world, label, command):
        self.world, self.label, self.command, self.process = world, label, command, None
        self.stack, self.is_old = label.partition(":")[2], label == "old"
        self.name, (self.port, self.unused_port) = "shop_" + re.sub(r"\W", "_", label), free_ports(2)
        self.is_killed = self.is_announcing = False
        self.variables = {}
        self.log = world.cluster.folder / f"{self.name}.log"
        self.gateway = Proxy(lambda request: send(self.port, request))
        self.uplink = Uplink(world.forward_to_cluster, world.server_tls)
        self.work_url = f"{self.gateway.url}/work"
        self.database_port = world.pooler_port or world.server.port
        self.create_database()

    def create_database(self):
        server, is_postgresql = self.world.server, self.world.server.resource["kind"] == "postgresql"
        server.execute(f"create database {self.name}")
        self.execute(f"create table journal (position {'bigserial' if is_postgresql else 'serial'} primary key, "
                     "id varchar(64) not null, event varchar(64) not null)")
        self.world.call("PUT", f"/resource/{self.name}", {**server.resource, "address": f"127.0.0.1:{self.database_port}",
                                                          "database": self.name})

    def describe_database(self):
        return {"DATABASE_KIND": self.world.server.resource["kind"], "DATABASE_PORT": self.database_port,
                "DATABASE_NAME": self.name, "DATABASE_USER": self.world.server.user}

    def execute(self, sql):
        if self.world.server.resource["kind"] == "postgresql":
            return self.world.server.execute(sql, self.name)
        return self.world.server.execute(f"use {self.name}; {sql}")

    def spawn(self):
        """The first endpoint refuses connections."""
        world, scheme = self.world, self.uplink.url.split(":")[0]
        settings = {"ASSENT_ENDPOINTS": f"{scheme}://127.0.0.1:{self.unused_port},{self.uplink.url}",
                    "ASSENT_APPLICATION": self.name, "ASSENT_PROPAGATION_KEY": KEY, "ASSENT_SERVICE_URL": self.gateway.url,
                    "PORT": self.port, **self.describe_database(), "RESOURCE": self.name,
                    "SERVICES": ",".join(service.gateway.url for service in world.services), **self.variables}
        if world.cluster.tls:
            settings |= {"ASSENT_TOKEN": world.cluster.token, "ASSENT_CA_FILE": world.cluster.ca,
                         "ASSENT_NAMESPACE": world.namespace}
        if world.pooler_port:
            settings["BEHIND_POOLER"] = 1
        if self.stack:
            settings["STACK"] = self.stack
        self.is_killed = self.is_announcing = False
        with open(self.log, "a", encoding="utf-8") as log:
            self.process = subprocess.Popen(self.command, env=os.environ | {name: str(v) for name, v in settings.items()},
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def await_start(self):
        def responds():
            assert self.process.poll() is None, f"{self.name} has ended with {self.process.returncode}"
            return (response := send(self.port, Request("GET", "/health", {}, b""))) and response.status == 200

        until(responds, f"{self.name} responds", START_PATIENCE_S)

    def await_announcement(self, called=None):
        """Until its probe has succeeded and it knows its database, a caller delegates."""
        def announces():
            self.order(id := draw_id(), (called or self).make_call({"do": "book", "id": id}, query=f"?{id}"))
            return any("assent-query" in request.headers for request, _ in (called or self).gateway.find(id))

        if not self.is_announcing:
            self.is_announcing = until(announces, f"{self.name} announces its query")

    def kill(self):
        if self.process:
            self.is_killed = True  # before another thread can see the effect
            self.process.kill()
            self.process.wait()

    def revive(self):
        if self.is_killed:
            self.process.wait()
            self.spawn()
            self.await_start()

    @contextlib.contextmanager
    def deploy(self, **variables):
        """Runs the service with these further variables meanwhile."""
        def restart(wanted):
            self.kill()
            self.variables = wanted
            self.revive()

        try:
            restart(variables)
            yield
        finally:
            restart({})

    def post(self, path, body, **headers):
        return send(self.port, Request("POST", path, {"Content-Type": "application/json", **headers}, json.dumps(body).encode()))

    def place_order(self, id, *actions, **more):
        """The body of the response; None if the service has died."""
        response = self.post("/order", {"id": id, "actions": actions, **more})
        assert response is None or response.status == 200, response
        return response and response.json()

    def order(self, id, *actions, **more):
        """The outcome; None if the service has died."""
        return (self.place_order(id, *actions, **more) or {}).get("outcome")

    def intercept_command(self, id, command, handle, times=1):
        """Leaves the requests of other transactions alone, since the conclusion of an earlier one may come late."""
        return self.uplink.intercept(f"/transaction/{command}", handle, times, lambda request: self.world.is_about(id, request))

    def find_commands(self, id, command=""):
        return [request for request, _ in self.uplink.find(f"/transaction/{command}") if self.world.is_about(id, request)]

    def list_commands(self, id):
        """The attempts of a request count once."""
        names = {request.headers.get("idempotency-key", name): name for request in self.find_commands(id)
                 for name in [request.path.partition("?")[0].removeprefix("/api/v1/transaction/")]}
        return list(names.values())

    def read_events(self, id):
        return self.execute(f"select event from journal where id = '{id}' order by position").split()

    def make_call(self, *actions, query="", **more):
        """The action that calls this service."""
        return {"do": "call", "url": self.work_url + query, "actions": actions, **more}


class World:
    """`outside` stands for hooks and the receivers of messages.  Services and nodes connect to `pooler_port` if it is given."""

    def __init__(self, cluster, server, commands, pooler_port=None):
        self.cluster, self.server, self.server_tls, self.pooler_port = cluster, server, None, pooler_port
        self.namespace = "shop" if cluster.tls else ""
        if cluster.tls:
            self.server_tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            self.server_tls.load_cert_chain(cluster.folder / "certs/node-1.pem", cluster.folder / "certs/node-1-key.pem")
        self.outside = Proxy(lambda request: Response(200))
        self.xids = {}
        self.services = [Service(self, label, command) for label, command in commands.items()]

    def forward_to_cluster(self, request):
        if request.path.endswith(("/transaction/step", "/batch")):
            for one in split_batch(request) if request.path.endswith("/batch") else [request]:
                self.record_xid(one)
        responses = (send(node.ports["http"], request, self.cluster.tls) for node in self.cluster.nodes)
        return next(filter(None, responses), None)

    def restart_servers(self):
        """Those that a situation has left dead."""
        self.server.start()
        self.cluster.start()

    def call(self, method, path, body=None):
        return self.cluster.call(method, path, body, self.namespace)

    def record_xid(self, request):
        for id in re.findall(r"id[0-9a-f]{12}[a-z]?", request.body.decode()) if request.path.endswith("/step") else []:
            self.xids.setdefault(id, request.json()["xid"])

    def find_xid(self, id):
        """Of the first transaction with a step that has this id."""
        assert id in self.xids, f"no step with the id {id} was registered"
        return self.xids[id]

    def is_about(self, id, request):
        """Whether a request to the cluster belongs to the transaction of a step with this id."""
        return any(text and text.encode() in request.path.encode() + request.body for text in (id, self.xids.get(id)))

    def read_state(self, id):
        return self.call("GET", f"/transaction/status/{self.find_xid(id)}")

    def await_end(self, id):
        """Its status, and its outcome if it has one."""
        found = until(lambda: (state := self.read_state(id))["status"] in ENDS and state, f"{self.find_xid(id)} ends")
        return f"{found['status']} {found.get('outcome', '')}".strip()

    def expire(self, id):
        """Does at once what the transaction's timeout would: the cluster sends the query if it has one."""
        self.cluster.send("POST", "/api/v1/transaction/rollback", {"xid": self.find_xid(id)}, self.namespace)

    @contextlib.contextmanager
    def open_hook(self, function, times=1, is_required=True):
        """Yields an action `hook`, which waits for `function`."""
        def respond(_):
            function()
            return Response(200)

        with self.outside.intercept(path := f"/{draw_id()}", respond, times, is_required=is_required):
            yield {"do": "hook", "url": self.outside.url + path}
