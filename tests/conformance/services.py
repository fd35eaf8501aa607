"""The services of the suite, each with its database and its two proxies."""
import json
import os
import ssl
import subprocess
import uuid

from processes import free_ports, until
from proxy import Proxy, Request, Response, send

KEY = "0123456789abcdef0123456789abcdef"
ENDS = "COMMITTED", "ROLLED_BACK"


def draw_id():
    return f"id{uuid.uuid4().hex[:12]}"


class Service:
    """`gateway` is its public address, and `uplink` its address of the cluster."""

    def __init__(self, world, language, command):
        self.world, self.language, self.command, self.process = world, language, command, None
        self.name, (self.port, self.unused_port) = f"shop_{language}", free_ports(2)
        self.is_killed = False
        self.log = world.cluster.folder / f"{self.name}.log"
        self.gateway = Proxy(lambda request: send(self.port, request))
        self.uplink = Proxy(world.forward_to_cluster, world.server_tls)
        self.work_url = f"{self.gateway.url}/work"
        self.database_port = world.server.port
        self.create_database()

    def create_database(self):
        server, is_postgresql = self.world.server, self.world.server.resource["kind"] == "postgresql"
        server.execute(f"create database {self.name}")
        self.execute(f"create table journal (position {'bigserial' if is_postgresql else 'serial'} primary key, "
                     "id varchar(64) not null, event varchar(64) not null)")
        self.world.call("PUT", f"/resource/{self.name}", {**server.resource, "database": self.name})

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
                    "SERVICES": ",".join(service.gateway.url for service in world.services)}
        if world.cluster.tls:
            settings |= {"ASSENT_TOKEN": world.cluster.token, "ASSENT_CA_FILE": world.cluster.ca,
                         "ASSENT_NAMESPACE": world.namespace}
        self.is_killed = False
        with open(self.log, "a", encoding="utf-8") as log:
            self.process = subprocess.Popen(self.command, env=os.environ | {name: str(v) for name, v in settings.items()},
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def await_start(self):
        def responds():
            assert self.process.poll() is None, f"{self.name} has ended with {self.process.returncode}"
            return (response := send(self.port, Request("GET", "/health", {}, b""))) and response.status == 200

        until(responds, f"{self.name} responds")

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

    def post(self, path, body):
        return send(self.port, Request("POST", path, {"Content-Type": "application/json"}, json.dumps(body).encode()))

    def order(self, id, *actions):
        """The outcome; None if the service has died."""
        response = self.post("/order", {"id": id, "actions": actions})
        assert response is None or response.status == 200, response
        return response and response.json()["outcome"]

    def read_events(self, id):
        return self.execute(f"select event from journal where id = '{id}' order by position").split()

    def make_call(self, *actions, query="", **more):
        """The action that calls this service."""
        return {"do": "call", "url": self.work_url + query, "actions": actions, **more}


class World:
    """`outside` stands for hooks and the receivers of messages."""

    def __init__(self, cluster, server, commands):
        self.cluster, self.server, self.server_tls = cluster, server, None
        self.namespace = "shop" if cluster.tls else ""
        if cluster.tls:
            self.server_tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            self.server_tls.load_cert_chain(cluster.folder / "certs/node-1.pem", cluster.folder / "certs/node-1-key.pem")
        self.outside = Proxy(lambda request: Response(200))
        self.services = [Service(self, language, command) for language, command in commands.items()]

    def forward_to_cluster(self, request):
        responses = (send(node.ports["http"], request, self.cluster.tls) for node in self.cluster.nodes)
        return next(filter(None, responses), None)

    def call(self, method, path, body=None):
        return self.cluster.call(method, path, body, self.namespace)

    def find_xid(self, id):
        """Of the transaction with a step that has this id."""
        requests = (request for service in self.services for request, _ in service.uplink.find("/transaction/step"))
        return next(request.json()["xid"] for request in requests if id.encode() in request.body)

    def await_end(self, id):
        """Its status, and its outcome if it has one."""
        path = f"/transaction/status/{self.find_xid(id)}"
        found = until(lambda: (state := self.call("GET", path))["status"] in ENDS and state, f"{path} ends")
        return f"{found['status']} {found.get('outcome', '')}".strip()

    def expire(self, id):
        """Does at once what the transaction's timeout would."""
        self.call("POST", "/transaction/rollback", {"xid": self.find_xid(id)})
