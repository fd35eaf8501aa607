#!/usr/bin/env python3
"""What real nodes tell Seata's `raft` registry and Nacos while nodes die and stop.  spring.py has the real client.

    registries.py BUILD"""
import concurrent.futures
import contextlib
import json
import signal
import socket
import sys
import urllib.error
import urllib.request

from nacos import Nacos
from seata import Cluster
from processes import PATIENCE_S, free_ports, until


def ask(address, path, body=None):
    try:
        with urllib.request.urlopen(f"http://{address}{path}", body, timeout=PATIENCE_S) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, b""


def listing(address):
    """The term, all addresses, and those named LEADER."""
    answer = json.loads(ask(address, "/metadata/v1/cluster?group=")[1])
    assert set(answer) == {"storeMode", "term", "nodes"} and answer["storeMode"] == "raft"
    nodes = {}
    for node in answer["nodes"]:  # the client refuses other properties
        assert set(node) == {"control", "transaction", "group", "role"} and node["control"] == node["transaction"]
        nodes["{host}:{port}".format(**node["transaction"])] = node["role"]
    return answer["term"], set(nodes), [address for address, role in nodes.items() if role == "LEADER"]


def watch(address, term):
    return ask(address, "/metadata/v1/watch", f"default={term}".encode())[0]


def await_listing(address, everyone):
    """The term and the leader, once these nodes are listed."""
    seen = []

    def is_complete():
        seen[:] = listing(address)
        return seen[1] == everyone and len(seen[2]) == 1

    until(is_complete, f"{address} lists {everyone}")
    return seen[0], seen[2][0]


def refused_requests(address):
    host, port = address.split(":")
    for request in (b"GET /metadata/v1/clusters HTTP/1.1\r\n\r\n",
                    b"POST /metadata/v1/watch HTTP/1.1\r\nContent-Length: 99999999999999999999\r\n\r\n",
                    b"GET /metadata/v1/cluster?" + b"x" * 9000):
        with socket.create_connection((host, port), PATIENCE_S) as link:
            link.sendall(request)
            try:
                assert link.recv(100) == b"", request
            except ConnectionResetError:
                pass


def nodes_come_and_go(cluster, nacos):
    addresses = cluster.list_addresses()
    everyone = set(addresses)
    until(lambda: nacos.addresses() == everyone, "all nodes have registered")
    assert json.loads(ask(addresses[0], "/api/v1/auth/login", b'{"username":"a","password":"b"}')[1])["code"] == "200"
    refused_requests(addresses[0])
    until(lambda: watch(addresses[0], 0) == 200, "a client that knows no leader is told to ask")
    for how in (signal.SIGKILL, signal.SIGTERM):
        term, leader = await_listing(addresses[0], everyone)
        others = sorted(everyone - {leader})
        with concurrent.futures.ThreadPoolExecutor() as pool:
            watches = [pool.submit(until, lambda other=other, term=term: watch(other, term) == 200, "the watch ends")
                       for other in others]
            cluster.nodes[addresses.index(leader)].stop(how)
            for one in watches:
                one.result()
        for other in others:
            assert await_listing(other, set(others))[0] != term
        until(lambda: nacos.addresses() == set(others), "Nacos lists the survivors")
        cluster.start()
        until(lambda: nacos.addresses() == everyone, "the node has registered again")
    assert [node.process.poll() for node in cluster.nodes] == [None] * 3
    print("ok the leader is killed, and stopped")

    await_listing(addresses[0], everyone)
    for i in (1, 2):
        cluster.nodes[i].kill()
    until(lambda: listing(addresses[0]) == (0, everyone, []), "a node without a majority names no leader")
    assert watch(addresses[0], 0) == 304
    print("ok a minority sends no client away")


def a_watch_waits(cluster):
    """The only node cannot lose its leadership, so nothing ends the watch but its stop."""
    address = cluster.list_addresses()[0]
    until(lambda: listing(address)[2] == [address], "the node names itself")
    body = f"default={listing(address)[0]}"
    link = socket.create_connection(("127.0.0.1", cluster.nodes[0].ports["seata"]), PATIENCE_S)
    for piece in ("POST /meta", f"data/v1/watch HTTP/1.1\r\ncontent-LENGTH: {len(body)}\r\n\r\n", body):
        link.sendall(piece.encode())
        listing(address)
    return link


def nacos_3_with_a_login(build, stack):
    nacos = stack.enter_context(contextlib.closing(Nacos(3, ("ann", "p&ss 密码"))))
    names = {"namespace": "prod", "group": "支付", "service": "tc", "cluster": "east"}
    options = ["--seata-nacos", f"127.0.0.1:{free_ports(1)[0]}", "--seata-nacos", f"http://{nacos.address}/nacos/",
               "--seata-nacos-login-file", "login", *(f"--seata-nacos-{k}={v}" for k, v in names.items())]
    cluster = Cluster(build, 1, options)
    cluster.write_file("login", "\ufeffann p&ss 密码\r\n")
    stack.enter_context(cluster)
    until(lambda: nacos.addresses(**names) == set(cluster.list_addresses()), "the node has registered at the second server")
    nacos.restart()
    until(lambda: nacos.addresses(**names), "the node has logged in and registered again")
    with a_watch_waits(cluster) as link:
        cluster.nodes[0].stop()
        assert link.recv(100).startswith(b"HTTP/1.1 304 ")
    until(lambda: not nacos.addresses(**names), "the node has removed itself")
    log = cluster.nodes[0].read_log()
    assert "nacos_failed" in log and "密码" not in log and "accessToken" not in log
    print("ok Nacos 3 with a login")


def another_coordinator_has_the_name(build, nacos):
    seata = ("public", "SEATA_GROUP", "seata-server", "default", "127.0.0.9:8091")
    nacos.restart()
    nacos.instances[seata] = {}
    with Cluster(build, 1, ["--seata-nacos", nacos.address]) as cluster:
        node, lists = cluster.nodes[0], nacos.lists
        until(lambda: nacos.lists > lists + 1, "the node has read the list twice")
        assert nacos.addresses() == {seata[-1]}
        assert "127.0.0.9" in node.read_log() and "another coordinator" in cluster.ctl("status").stderr
        with nacos.lock:
            del nacos.instances[seata]
        until(lambda: nacos.addresses() == set(cluster.list_addresses()), "the node has registered")
        assert node.read_metric("seata_other_coordinators") == 0
        with nacos.lock:
            nacos.instances[seata] = {"assent.cluster": "another"}
        until(lambda: node.read_metric("seata_other_coordinators") == 1, "the node reports the newcomer")
        assert len(nacos.addresses()) == 2
    print("ok another coordinator has the name")


def bad_options(cluster, nacos):
    cluster.write_file("word", "password\n")
    for options, said in ((["nacos"], "takes host:port"),
                          ([f"ftp://{nacos.address}"], "takes an http:// or https:// URL"),
                          ([f"http://ann:secret@{nacos.address}"], "without credentials"),
                          ([nacos.address, "--seata-nacos-login-file", "word"], "not USER PASSWORD"),
                          ([nacos.address, "--seata-advertise", "0.0.0.0:8091"], "cannot register 0.0.0.0:8091")):
        refusal = cluster.nodes[0].run_refused("--seata-nacos", *options)
        assert said in refusal, refusal
    print("ok bad options")


def main(build):
    with contextlib.ExitStack() as stack:
        nacos = stack.enter_context(contextlib.closing(Nacos()))
        with Cluster(build, 3, ["--seata-nacos", nacos.address]) as cluster:
            nodes_come_and_go(cluster, nacos)
            assert not any("nacos_other_coordinator" in node.read_log() for node in cluster.nodes)
        another_coordinator_has_the_name(build, nacos)
        nacos_3_with_a_login(build, stack)
        bad_options(stack.enter_context(contextlib.closing(Cluster(build, 1))), nacos)


if __name__ == "__main__":
    main(sys.argv[1])
