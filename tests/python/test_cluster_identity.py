"""Nodes, the library and assentctl with endpoints of other clusters, copies and emptied clusters."""
import asyncio
import contextlib
import itertools
import json
import os
import shutil
import socket
import subprocess
import threading

import httpx
import nodes
import pytest
import servers
from processes import PATIENCE_S, until

import assent
from assent import Step
from assent._protocol import cluster as _cluster, transport as _transport

BUILD = os.environ["ASSENT_BUILD_DIR"]


@pytest.fixture(autouse=True)
def patient_probes(monkeypatch):
    """A node that the machine stalls must not count as unreachable."""
    monkeypatch.setattr(_transport, "PROBE_SECONDS", PATIENCE_S)


@pytest.fixture(scope="module")
def foreign():
    with nodes.Cluster(BUILD) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def own():
    with nodes.Cluster(BUILD) as cluster:
        identify(cluster.nodes[0])  # until then, a client does not count it
        yield cluster.nodes[0]


def identify(node):
    return until(lambda: node.read_view().get("clusterIdentity"), "the node knows its identity")


def read_clock(node, clock):
    status, text = node.request("GET", f"/api/v1/lamport/current?clock={clock}")
    assert status in (200, 404), text
    return json.loads(text)["data"]["value"] if status == 200 else 0


def restart_from(node, backup=None, *options):
    if node.process:
        node.kill()
    shutil.rmtree(node.data)
    if backup:
        node.restore(backup, *options)
    node.cluster.start()
    if backup:
        node.cluster.open_restored()
    return identify(node)


def save_backup(node, folder):
    node.cluster.ctl("snapshot", "save", folder / "backup", check=True)
    return folder / "backup"


def build_ctl(endpoints, *arguments):
    addresses = ",".join(getattr(node, "address", node) for node in endpoints)
    return [f"{BUILD}/client/ctl/assentctl", "--endpoints", addresses, "--timeout", str(PATIENCE_S), *map(str, arguments)]


def run_ctl(endpoints, *arguments, limit=3 * PATIENCE_S):
    return subprocess.run(build_ctl(endpoints, *arguments), capture_output=True, text=True, timeout=limit)


def count_warnings(caplog, text):
    return sum(text in record.getMessage() for record in caplog.records)


def test_a_node_refuses_every_kind_of_route_for_another_cluster(own, foreign):
    identity = identify(own)
    assert identity != identify(foreign) and f"identity {identity}" in run_ctl([own], "status").stdout
    for path in "/livez", "/api/v1/nothing":
        assert httpx.get(own.url + path, trust_env=False, timeout=PATIENCE_S).headers["Assent-Cluster"] == identity
    for headers in {"Assent-Cluster": identify(foreign)}, {"Assent-Cluster": identity, "Assent-Cluster-Generation": "0" * 16}:
        for method, path, body in [("POST", "/api/v1/lamport/tick", {}), ("POST", "/api/v1/lamport/tick", b"{}" + b" " * 50000),
                                   ("GET", "/api/v1/settings?stale=true", None), ("GET", "/api/v1/events", None),
                                   ("GET", "/api/v1/cluster/backup/1", None), ("GET", "/api/dtmsvr/newGid", None),
                                   ("GET", "/readyz", None)]:
            status, text = own.request(method, path, body, headers)
            assert (status, json.loads(text)["error"]["code"]) == (403, "FOREIGN"), path
    assert own.request("POST", "/api/v1/lamport/tick", {}, {"Assent-Cluster": "unknown"})[0] == 400
    assert '"value":1' in own.request("POST", "/api/v1/lamport/tick", {}, {"Assent-Cluster": identity})[1]


def test_a_node_that_does_not_know_its_cluster_runs_nothing_for_one(foreign):
    with contextlib.closing(nodes.Cluster(BUILD, 3)) as cluster:
        empty = cluster.nodes[0]
        empty.start()
        until(lambda: empty.request("GET", "/livez")[0] == 200, "the node listens")
        status, text = empty.request("POST", "/api/v1/lamport/tick", {}, {"Assent-Cluster": identify(foreign)})
        assert status == 503 and "does not know the identity" in text
        with assent.Client([empty.url, foreign.url]) as client:
            assert client.cluster_identity() == identify(foreign)


def test_endpoints_that_disagree_are_refused_unless_one_is_configured(own, foreign, tmp_path, caplog, monkeypatch):
    async def tick():
        async with assent.AsyncClient([foreign.url, own.url]) as client:
            await client.lamport("disagree")

    for attempt in assent.Client([foreign.url, own.url]).cluster_identity, lambda: asyncio.run(tick()):
        with pytest.raises(assent.Error, match=f"FOREIGN.*{foreign.address} is in cluster {identify(foreign)}, {own.address}"):
            attempt()

    def is_refused(command):
        """Repeated, because assentctl leaves out a node that the machine stalls."""
        (tmp_path / "backup").unlink(missing_ok=True)
        with contextlib.suppress(subprocess.TimeoutExpired):
            done = run_ctl([foreign, own], *command, limit=20)
            return done.returncode == 1 and f"{own.address} is in cluster {identify(own)}" in done.stderr

    for command in ["status"], ["ready"], ["events"], ["clock", "tick"], ["snapshot", "save", tmp_path / "backup"]:
        until(lambda: is_refused(command), f"{command} is refused")
    assert not list(tmp_path.iterdir()) and read_clock(own, "disagree") == 0

    monkeypatch.setenv("ASSENT_CLUSTER_IDENTITY", identify(own))
    monkeypatch.setenv("ASSENT_ENDPOINTS", f"{foreign.url},{own.url}")
    with assent.Client() as client:
        assert [client.lamport("disagree"), client.lamport("disagree")] == [1, 2]
    assert count_warnings(caplog, f"{foreign.address} is skipped") == 1
    for command in ["clock", "tick", "disagree"], ["snapshot", "save", tmp_path / "backup"], ["status"]:
        done = run_ctl([foreign, own], *command)
        assert done.returncode == 0 and done.stderr.count("is skipped") <= 1, done
    assert (read_clock(own, "disagree"), read_clock(foreign, "disagree")) == (3, 0)
    assert "another cluster" in run_ctl([foreign], "clock", "tick", "disagree").stderr
    assert restart_from(own, tmp_path / "backup") == os.environ["ASSENT_CLUSTER_IDENTITY"]
    with pytest.raises(assent.Error, match="FOREIGN"), assent.Client(foreign.url) as client:
        client.lamport("disagree")
    for text in "production", "":
        with pytest.raises(ValueError, match="not a cluster identity"):
            assent.Client(own.url, cluster_identity=text)


def test_an_endpoint_that_hangs_does_not_block_the_start(foreign, monkeypatch):
    monkeypatch.undo()
    with socket.create_server(("127.0.0.1", 0)) as hanging:
        address = f"127.0.0.1:{hanging.getsockname()[1]}"
        with assent.Client([address, foreign.url], timeout=PATIENCE_S) as client:
            assert client.lamport("hanging") == 1
        assert run_ctl([address, foreign], "clock", "tick", "hanging").returncode == 0


def test_a_lost_leader_is_not_replaced_by_a_node_of_another_cluster(own):
    with nodes.Cluster(BUILD) as other:
        stranger = other.nodes[0]
        stranger.stop()
        with assent.Client([own.url, stranger.url], timeout=PATIENCE_S) as client:
            identity = client.cluster_identity()
            client._transport._timeout = 2
            other.start()
            own.kill()
            with pytest.raises((assent.Error, assent.OutcomeUnknown)):
                client.saga([Step("")], xid="paid")
            with pytest.raises(assent.Error, match="FOREIGN|UNREACHABLE"):
                client.state("paid")
            assert client.cluster_identity() == identity
        assert stranger.request("GET", "/api/v1/transaction/status/paid")[0] == 404


@pytest.mark.parametrize("options", [[], ["--isolated"]])
def test_a_copy_does_not_take_over_while_the_original_responds(own, tmp_path, options, caplog):
    with contextlib.closing(nodes.Cluster(BUILD)) as cluster:
        copy = cluster.nodes[0]
        copy.restore(save_backup(own, tmp_path), *options)
        with assent.Client([copy.url, own.url], timeout=PATIENCE_S) as client:
            client.lamport("copy")
            cluster.start()
            assert (identify(copy) == identify(own)) == (not options)
            client._transport._current = 0  # as after a failed attempt
            assert client.lamport("copy") == 2 and count_warnings(caplog, "is skipped") == 1
        assert read_clock(copy, "copy") == 0
        with pytest.raises(assent.Error, match="FOREIGN.*different clusters"):
            assent.Client([copy.url, own.url]).lamport()


def test_clients_continue_after_restores_and_a_recovery(own, tmp_path):
    identity = identify(own)
    with assent.Client(own.url, timeout=PATIENCE_S, cluster_identity=identity) as client:
        client.saga([Step("")], xid="paid", wait=PATIENCE_S)
        for _ in range(2):
            assert restart_from(own, save_backup(own, tmp_path)) == identity
            assert client.state("paid").status == "COMMITTED"
        generation = own.read_view()["generation"]
        own.stop()
        subprocess.run([own.program, "recover", "--id", "1", "--data", own.data, "--accept-lost-entries", "--raft-address",
                        f"127.0.0.1:{own.cluster.peers[0]}"], check=True, capture_output=True)
        own.cluster.start()
        own.cluster.open_restored()
        assert client.state("paid").status == "COMMITTED" and own.read_view()["generation"] != generation
        assert client._transport.mark_xid("xa-" + "0" * 32) == "xa-" + "0" * 26 + own.read_view()["generation"][-6:]


def test_an_emptied_cluster_gets_only_new_work(own, caplog, monkeypatch):
    before = identify(own)
    with assent.Client(own.url, timeout=PATIENCE_S) as client, assent.Client(own.url, cluster_identity=before) as strict:
        client.saga([Step("")], xid="paid")
        client.sequence("invoices", key="17")
        with pytest.raises(assent.Error, match="FOREIGN"), client.transaction("TCC"):
            assert restart_from(own) != before
            assert client.state(client.saga([Step("")], xid="new").xid).xid == "new"
        for earlier in (lambda: client.state("paid"), lambda: client.saga([Step("")], xid="paid"), strict.lamport,
                        lambda: client.sequence("invoices", key="17"),
                        lambda: client.request("POST", "transaction/resolve", {"xid": "of-another-process"})):
            with pytest.raises(assent.Error, match="FOREIGN"):
                earlier()
        assert [row["xid"] for row in client.request("GET", "transactions")["transactions"]] == ["new"]
        assert client.cluster_identity() == identify(own) and count_warnings(caplog, "only new work") == 1
        with pytest.raises(assent.Error, match="TXN_NOT_FOUND"):
            client.state("absent")

        monkeypatch.setattr(_cluster, "NAMES_KEPT", 1)
        for xid in "abc":
            client.saga([Step("")], xid=xid)
        restart_from(own)
        with pytest.raises(assent.Error, match="FOREIGN.*may belong"):
            client.state("a")


def test_a_request_that_may_have_run_is_not_repeated_in_an_emptied_cluster(own):
    called = threading.Event()

    def pay(request):
        if not called.is_set():
            called.set()
            restart_from(own)

    with servers.serve(pay) as url, assent.Client(own.url, timeout=PATIENCE_S) as client:
        with pytest.raises(assent.OutcomeUnknown, match="has replaced"):
            client.saga([Step(url)], xid="paid", wait=PATIENCE_S)
        assert own.request("GET", "/api/v1/transaction/status/paid")[0] == 404


def test_an_old_node_gets_no_request(foreign):
    seen = []
    with servers.serve(lambda request: seen.append(request.target) or (200, b"alive")) as old:
        with assent.Client([old, foreign.url], cluster_identity=identify(foreign)) as client:
            assert client.lamport("old") == 1
        with pytest.raises(assent.Error, match="UPGRADE_PENDING.*upgrade the nodes first.*level 31"):
            assent.Client(old, timeout=0.5).lamport()
    assert set(seen) == {"/livez", "/api/v1/whoami"}


def test_a_proxy_that_responds_to_health_checks_is_no_other_cluster(own, caplog):
    responses = itertools.count()

    def forward(request):
        if request.target == "/livez":
            return 200, b"alive\n"
        response = httpx.request(request.method, own.url + request.target, content=request.body, trust_env=False,
                                 headers={name: value for name, value in request.headers.items() if name != "Host"},
                                 timeout=PATIENCE_S)
        headers = {name: value for name, value in response.headers.items() if name.startswith("assent-cluster")}
        return None if next(responses) == 1 else (response.status_code, response.content, headers)

    with servers.serve(forward) as proxy, assent.Client(proxy, timeout=PATIENCE_S) as client:
        assert [client.lamport("proxied") for _ in range(3)] == [1, 2, 3]
        assert run_ctl([proxy], "--cluster-identity", identify(own), "txn", "list").returncode == 0
    assert count_warnings(caplog, "has replaced") == 0
