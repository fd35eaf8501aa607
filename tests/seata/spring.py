#!/usr/bin/env python3
"""Services of Spring Boot with Seata's starter (spring/), whose settings name a cluster of ours: by the `raft` registry, by Nacos
(the real client, and the model in nacos.py), or by one address, as a load balancer has it.  Nodes are killed while a method
with @GlobalTransactional runs.

    spring.py BUILD CACHE"""
import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import urllib.error
import urllib.parse
import urllib.request

from nacos import Nacos
from seata import HERE, MARIADB, QUICK_START, Cluster, Databases, fetch, replace, require, stage, until
from isolation import isolate_network
from processes import PATIENCE_S, START_PATIENCE_S, free_ports
from third import Third


def pump(source, sink):
    try:
        while data := source.recv(65536):
            sink.sendall(data)
    except OSError:
        pass
    for end in (source, sink):
        try:
            end.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass


class Balancer:
    """One address that leads to a living node, to the same one as long as it lives."""

    def __init__(self, ports):
        self.ports, self.node = ports, 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.serve, daemon=True).start()

    def connect(self):
        for _ in self.ports:
            try:
                return socket.create_connection(("127.0.0.1", self.ports[self.node]))
            except OSError:
                self.node = (self.node + 1) % len(self.ports)
        return None

    def serve(self):
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return  # it is closed
            node = self.connect()
            if node is None:
                client.close()
                continue
            for ends in ((client, node), (node, client)):
                threading.Thread(target=pump, args=ends, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class Service:
    def __init__(self, folder, classes, schema, databases, settings, other=""):
        self.port = free_ports(1)[0]
        self.url = f"http://127.0.0.1:{self.port}"
        self.log, self.starts = f"{folder}/shop-{schema}-{self.port}.log", 0
        self.command = ["java", *QUICK_START, "-Xmx512m", f"-Duser.home={folder}", "-cp", f"{HERE}/spring:{classes}", "shop.Shop",
                        f"--server.port={self.port}", "--server.address=127.0.0.1",
                        f"--spring.datasource.url=jdbc:mysql://127.0.0.1:{databases.port}/{schema}?useSSL=false",
                        *(f"--seata.{setting}" for setting in settings), f"--shop.other={other}"]
        self.start()

    def start(self):
        self.starts += 1
        with open(self.log, "a", encoding="utf-8") as log:
            self.program = subprocess.Popen(self.command, stdout=log, stderr=log)

    def has_started(self):
        """The client ends if a node takes more than a second to answer its first request."""
        if self.program.poll() is not None and self.starts < 3:
            self.start()
        return self.balance() is not None

    def get(self, path):
        with urllib.request.urlopen(f"{self.url}{path}", timeout=PATIENCE_S) as answer:
            return json.load(answer)

    def balance(self):
        try:
            return self.get("/balance")
        except OSError:
            assert self.program.poll() is None or self.starts < 3, f"a service ended by itself; {self.log} says why"
            return None

    def pay(self, amount, ask):
        """Was it done?"""
        query = urllib.parse.urlencode({"amount": amount, "ask": ask})
        try:
            with urllib.request.urlopen(f"{self.url}/pay?{query}", b"", timeout=PATIENCE_S) as answer:
                return answer.status == 200
        except urllib.error.HTTPError:
            return False

    def close(self):
        self.program.kill()
        self.program.wait()


def pay(third, shop, stock):
    """One payment, which commits if the third service agrees."""
    before = shop.balance(), stock.balance()
    assert shop.pay(1, third.url) == third.agrees, f"the shop was told otherwise; see {shop.log}"
    after = before[0] - third.agrees, before[1] + third.agrees
    until(lambda: (shop.balance(), stock.balance()) == after, "both databases agree")


def pay_through_balancer(cluster, balancer, third, shop, stock):
    victims = {"nobody": None, "the leader": cluster.find_leader,
               "the node that the services talk to": lambda: cluster.nodes[balancer.node]}
    for who, victim in victims.items():
        for third.agrees in (True, False):
            third.act = lambda who=victim: who and replace(cluster, who(), signal.SIGKILL)
            pay(third, shop, stock)
            print(f"ok {'commit' if third.agrees else 'rollback'} while {who} dies", flush=True)


def pay_through_registry(name, cluster, third, shop, stock):
    """The node that began the open transaction is killed, and stays down.  With the raft registry that is the leader."""
    def kill():
        port = int(next(t["xid"] for t in cluster.list_open() if t["status"] == "ACTIVE").split(":")[1])
        cluster.find_node(port).kill()
        until(lambda: all(port not in s.get("/coordinators") for s in (shop, stock)), "the services have heard of it")

    for third.act, third.agrees in ((kill, True), (lambda: None, False), (lambda: None, True)):
        pay(third, shop, stock)
    print(f"ok {name}: the open transaction commits although its node dies, and new ones go on", flush=True)
    cluster.start()


def main(build, cache):
    require(*MARIADB)
    classes = fetch(cache, "org.apache.seata:2.5.0", "spring/Shop.java")
    isolate_network()
    with stage("spring") as (folder, parts):
        parts.append(databases := Databases())
        parts.append(nacos := Nacos())
        parts.append(cluster := Cluster(build, options=["--seata-nacos", nacos.address]))
        cluster.start()
        parts.append(balancer := Balancer([node.ports["seata"] for node in cluster.nodes]))
        parts.append(third := Third())

        @contextlib.contextmanager
        def run_services(*settings):
            parts.append(stock := Service(folder, classes, "b", databases, settings))
            parts.append(shop := Service(folder, classes, "a", databases, settings, stock.url))
            until(lambda: stock.has_started() and shop.has_started(), "both services have started", START_PATIENCE_S)
            yield shop, stock
            until(lambda: cluster.list_open() == [], "every transaction has ended")
            shop.close()
            stock.close()

        with run_services("registry.type=raft", f"registry.raft.server-addr={','.join(cluster.list_addresses())}") as services:
            pay_through_registry("raft", cluster, third, *services)
        until(lambda: nacos.addresses() == set(cluster.list_addresses()), "all nodes have registered")
        with run_services("registry.type=nacos", f"registry.nacos.server-addr={nacos.address}",
                          "registry.nacos.group=SEATA_GROUP") as services:
            pay_through_registry("Nacos", cluster, third, *services)
        with run_services(f"service.grouplist.default={balancer.address}") as services:
            pay_through_balancer(cluster, balancer, third, *services)


if __name__ == "__main__":
    main(os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]))
