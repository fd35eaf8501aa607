#!/usr/bin/env python3
"""Two services of Spring Boot with Seata's starter (spring/), whose application.yml names a cluster of ours: the one line
that changes.  That is one address, as a load balancer has it.  Nodes are killed while a method with @GlobalTransactional runs.

    spring.py BUILD CACHE"""
import os
import signal
import socket
import subprocess
import sys
import threading
import urllib.error
import urllib.parse
import urllib.request

from seata import HERE, MARIADB, PATIENCE_S, QUICK_START, Cluster, Databases, fetch, replace, require, stage, until
from isolation import isolate_network
from processes import free_ports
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
    def __init__(self, folder, classes, schema, databases, grouplist, other=""):
        self.port = free_ports(1)[0]
        self.url = f"http://127.0.0.1:{self.port}"
        with open(f"{folder}/shop-{schema}.log", "w", encoding="utf-8") as log:
            self.program = subprocess.Popen(
                ["java", *QUICK_START, "-Xmx512m", "-cp", f"{HERE}/spring:{classes}", "shop.Shop",
                 f"--server.port={self.port}", "--server.address=127.0.0.1",
                 f"--spring.datasource.url=jdbc:mysql://127.0.0.1:{databases.port}/{schema}?useSSL=false",
                 f"--seata.service.grouplist.default={grouplist}", f"--shop.other={other}"], stdout=log, stderr=log)

    def balance(self):
        try:
            with urllib.request.urlopen(f"{self.url}/balance", timeout=PATIENCE_S) as answer:
                return int(answer.read())
        except OSError:
            assert self.program.poll() is None, "a service ended by itself; its log says why"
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


def payments(cluster, balancer, third, shop, stock):
    until(lambda: shop.balance() == 1000 and stock.balance() == 1000, "both services have started")
    victims = {"nobody": None, "the leader": cluster.leader, "the node that the services talk to": lambda: balancer.node}
    paid = 0
    for who, victim in victims.items():
        for third.agrees in (True, False):
            third.act = lambda who=victim: who and replace(cluster, who(), signal.SIGKILL)
            assert shop.pay(1, third.url) == third.agrees, f"the shop was told otherwise when {who} died"
            paid += third.agrees
            until(lambda: (shop.balance(), stock.balance()) == (1000 - paid, 1000 + paid), "both databases agree")
            print(f"ok {'commit' if third.agrees else 'rollback'} while {who} dies", flush=True)


def main(build, cache):
    require(*MARIADB)
    classes = fetch(cache, "org.apache.seata:2.5.0", "spring/Shop.java")
    isolate_network()
    with stage("spring") as (folder, parts):
        parts.append(databases := Databases(folder))
        parts.append(cluster := Cluster(build, folder))
        parts.append(balancer := Balancer(cluster.seata))
        parts.append(third := Third())
        parts.append(stock := Service(folder, classes, "b", databases, balancer.address))
        parts.append(shop := Service(folder, classes, "a", databases, balancer.address, stock.url))
        payments(cluster, balancer, third, shop, stock)


if __name__ == "__main__":
    main(os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]))
