#!/usr/bin/env python3
"""Who owns resources and signing keys, what viewers and the log see, and calls to the cluster's own listeners.

    access.py BUILD [PART OF A TEST'S NAME...]"""
import contextlib
import hashlib
import hmac
import http.client
import json
import re
import sys
import types
import urllib.parse

from node import PATIENCE_S, Cluster, Participant, free_ports, until
from protocols import ADMIN, JWT_SECRET, Http, Native, Node, jwt
from steps import SIGNED

SECRET = "4111111111111111"
KEYS = {name: name * 16 for name in ("payroll", "all", "old")}
QUERY_TXN, COMMAND_RESOURCE_PUT, COMMAND_SEQUENCE_NEXT = 49, 79, 7
CALLS = {}


def take_call(call):
    """Quotes the secret in every response.  /fail and /refuse do not succeed, and /redirect leads to `to`."""
    url = urllib.parse.urlsplit(call.path)
    CALLS[call.headers["Assent-Xid"]] = call.path, call.headers, call.body
    return ({"/fail": 500, "/refuse": 409, "/redirect": 307}.get(url.path, 200), json.dumps({"card": SECRET}).encode(),
            {"Location": target for target in urllib.parse.parse_qs(url.query).get("to", [])})


def ask(w, role, ns, method, path, body=None):
    return Http(w.node, jwt("ann", role), ns).ask(method, path if path.startswith("/") else f"/api/v1/{path}", body)


def await_error(cluster, xid, part, ns=""):
    until(lambda: part in cluster.call("GET", f"/transaction/{xid}", None, ns)["branches"][0]["lastError"], f"{xid}: {part}")


# ---- resources


def list_uses(w, database, broker):
    """Every request that names a resource."""
    branch, topic = {"branch": "b", "resource": database}, f"kafka://{broker}/t"
    statements = [{**branch, "statements": [{"sql": "select 1"}]}]
    at_database = {"branch": "b", "confirmUrl": f"xa://{database}", "cancelUrl": f"xa://{database}"}
    return [
        ("POST", "transaction/begin", {"mode": "XA", "branches": [branch]}),
        ("POST", "transaction/begin", {"mode": "AT", "branches": [branch]}),
        ("POST", "transaction/begin", {"mode": "TCC", "branches": [at_database]}),
        ("POST", "transaction/branch", {"xid": "open", **branch}),
        ("PUT", "business/debit", {"mode": "XA", "branches": statements}),
        ("GET", f"resource/{database}/kind", None),
        ("POST", f"resource/{database}/outbox/create", {}),
        ("POST", "transaction/message", {"steps": [{"actionUrl": topic}]}),
        ("POST", "transaction/message/prepare", {"queryUrl": w.url, "steps": [{"actionUrl": topic}]}),
        ("POST", "transaction/saga", {"steps": [{"actionUrl": topic, "acknowledgeMs": 9000}]}),
        ("POST", "transaction/saga", {"steps": [{"actionUrl": w.url, "compensateUrl": topic, "acknowledgeMs": 9000}]}),
        ("POST", "topics/paid", {"url": topic}),
        ("POST", "/api/dtmsvr/registerBranch", {"gid": "open-tcc", "trans_type": "tcc", "branch_id": "1", "data": "",
                                                "confirm": f"xa://{database}", "cancel": f"xa://{database}"}),
        ("POST", "/api/dtmsvr/submit", {"gid": "m", "trans_type": "msg", "steps": [{"action": topic}], "payloads": ["{}"]}),
    ]


def register(w, ns, database, broker):
    w.node.must("PUT", f"/resource/{database}",
                {"kind": "postgresql", "address": str(w.cluster.folder), "database": "d", "user": "u"}, ns)
    w.node.must("PUT", f"/resource/{broker}", {"kind": "kafka", "address": f"127.0.0.1:{free_ports(1)[0]}", "tls": "disable",
                                               "fencing": "disable"}, ns)


def test_only_the_owner_and_those_it_names_use_a_resource(w):
    def check(ns, allowed):
        for method, path, body in list_uses(w, "bank", "events"):
            _, text = ask(w, f"admin@{ns}", ns, method, path, body)
            assert ("belongs to another namespace" not in text) == allowed, (ns, path, body, text)

    register(w, "payroll", "bank", "events")
    for ns in "payroll", "shop", "":
        w.node.must("POST", "/transaction/begin", {"xid": "open", "mode": "XA", "timeoutMs": 0}, ns)
        w.node.must("POST", "/transaction/begin", {"xid": "open-tcc", "mode": "TCC", "timeoutMs": 0}, ns)
        check(ns, ns == "payroll")
    assert "belongs to another" in Native(w.node, jwt("ann", "client@shop"), "shop").command(
        Native.TXN_BRANCH, ["open", "b", "xa://bank", "xa://bank"])
    assert ask(w, "admin@payroll", "payroll", "POST", "resource/bank/assign", {"sharedWith": "*"})[0] == 403
    assert ask(w, "admin", "payroll", "POST", "resource/bank/assign", {"sharedWith": "a,,b"})[0] == 400
    assert ask(w, "admin", "shop", "PUT", "resource/bank", {"kind": "application"})[0] == 409
    for name in "bank", "events":
        w.cluster.ctl("--namespace", "payroll", "resource", "assign", name, "sharedWith=billing, shop", check=True)
    register(w, "", "bank", "events")  # which changes no owner
    assert [w.node.must("GET", "/resource/bank")[key] for key in ("namespace", "sharedWith")] == ["payroll", "billing, shop"]
    check("shop", True)
    check("", False)


def test_stored_work_loses_a_resource_that_is_no_longer_shared(w):
    register(w, "shop", "ledger", "feed")
    w.node.must("PUT", "/business/credit", {"mode": "XA", "branches": [
        {"branch": "b", "resource": "ledger", "statements": [{"sql": "select 1"}]}]}, "shop")
    w.node.must("POST", "/topics/fed", {"url": "kafka://feed/t"}, "shop")
    w.node.must("POST", "/transaction/message/prepare",
                {"xid": "late", "queryUrl": w.url, "steps": [{"actionUrl": "kafka://feed/t"}]}, "shop")
    w.node.must("POST", "/business/credit/execute", {"xid": "begun", "timeoutMs": 300_000}, "shop")
    w.node.must("POST", "/transaction/message", {"xid": "stuck", "steps": [{"actionUrl": w.url + "/fail"}]}, "shop")
    for name in "ledger", "feed":
        w.node.must("POST", f"/resource/{name}/assign", {}, "payroll")
    for path, body in (("business/credit/execute", {}), ("transaction/message", {"steps": [{"actionUrl": "topic://fed"}]}),
                       ("transaction/stuck/correct", {"branch": "01", "url": "kafka://feed/t", "reason": "a test"})):
        status, text = ask(w, "admin@shop", "shop", "POST", path, body)
        assert status == 403 and "belongs to another namespace" in text, (path, text)
    w.node.must("POST", "/transaction/message", {"xid": "late"}, "shop")
    await_error(w.cluster, "late", "belongs to another namespace", "shop")
    await_error(w.cluster, "begun", "belongs to another namespace", "shop")


def test_the_default_namespace_owns_what_a_login_registers(w):
    w.node.must("PUT", "/resource/by-http", {"kind": "application"})
    assert Native(w.node, ADMIN).command(COMMAND_RESOURCE_PUT, ["by-native", "application"]) == ""
    for name in "by-http", "by-native":
        assert w.node.must("GET", f"/resource/{name}")["namespace"] == ""
        assert ask(w, "client@shop", "shop", "GET", f"resource/{name}/kind")[0] == 403
    w.node.must("DELETE", "/resource/by-http")
    w.node.must("PUT", "/resource/by-http", {"kind": "application", "sharedWith": "*"}, "payroll")
    assert ask(w, "client@shop", "shop", "GET", "resource/by-http/kind")[0] == 200


def test_unassigned_resources_stay_shared_and_are_listed(w):
    def begin(name):
        body = {"mode": "XA", "branches": [{"branch": "b", "resource": name}]}
        return cluster.send("POST", "/api/v1/transaction/begin", body, "c")[0]

    def list_unassigned():
        return json.loads(cluster.ctl("--json", "status", check=True).stdout).get("unassigned")

    options = [f"--branch-secret={scope}={w.cluster.folder}/old" for scope in ("http://old", "*@http://new")]
    with Cluster(w.cluster.build, options=options) as cluster:
        until(lambda: cluster.nodes[0].read_view().get("featureLevel", 0) >= 29, "the level rises")
        for name, ns in ("old", ""), ("owned", "a"), ("twice", "a"), ("twice", "b"):
            cluster.call("PUT", f"/resource/{name}", {"kind": "application"}, ns)
        assert [begin(name) for name in ("old", "owned", "twice")] == [200, 403, 200] and list_unassigned() is None
        cluster.nodes[0].stop()
        cluster.secure()
        cluster.start()
        cluster.call("PUT", "/resource/old", {"kind": "application"})
        assert begin("old") == 200 and list_unassigned() == {"resources": ["old", "twice"], "signingKeys": ["http://old"]}
        assert "'resource assign':\n  old\n  twice\n" in cluster.ctl("status", check=True).stdout
        cluster.ctl("resource", "assign", "old", check=True)
        assert begin("old") == 403 and list_unassigned()["resources"] == ["twice"]


# ---- signing keys


def find_signer(w, ns, path):
    xid = f"signed-{ns}-{path}"
    w.node.must("POST", "/transaction/message", {"xid": xid, "steps": [{"actionUrl": f"{w.url}/{path}"}]}, ns)
    target, headers, body = until(lambda: CALLS.get(xid), "the participant is called")
    if "Assent-Signature" not in headers:
        return None
    parts = dict(part.split("=") for part in headers["Assent-Signature"].split(","))
    lines = [parts["t"], "POST", target, *(headers.get(name, "") for name in SIGNED), ""]
    text = "\n".join(lines).encode() + body
    return next(name for name, key in KEYS.items() if hmac.new(key.encode(), text, hashlib.sha256).hexdigest() == parts["v3"])


def test_a_key_signs_only_for_its_namespaces(w):
    for path, signers in ("own", ["payroll", None, None]), ("both", ["payroll", "all", "all"]), ("old", ["old"] * 3), (
            "default", [None, None, "all"]):
        assert [find_signer(w, ns, path) for ns in ("payroll", "shop", "")] == signers, path


# ---- clocks


def test_a_role_in_a_namespace_is_enough_for_its_clocks(w):
    def draw(ns, name):
        status, text = ask(w, f"client@{ns}", ns, "POST", f"sequence/{name}", {})
        return json.loads(text)["data"]["first"] if status == 200 else status

    assert [draw(ns, "invoice") for ns in ("east", "west", "", "east")] == [1, 1, 1, 2]
    native = Native(w.node, jwt("ann", "client@west"), "west")
    assert native.command(COMMAND_SEQUENCE_NEXT, ["invoice"]) == "" and draw("west", "invoice") == 3
    assert ask(w, "client@east", "west", "POST", "sequence/invoice", {})[0] == 403
    assert [ask(w, f"{role}@east", "east", "DELETE", "clocks/sequence/invoice?reason=closed")[0]
            for role in ("client", "operator")] == [403, 200]
    assert "sequence invoice" in ask(w, "viewer@east", "east", "GET", "audit")[1]


def test_a_shared_sequence_needs_a_role_for_all_namespaces(w):
    """A new cluster gets one only with a namespace from an older cluster."""
    def take_step(cluster, step, /, **fields):
        return cluster.call("POST", "/namespace/move", {"step": step, **fields}, "arrived")

    with Cluster(w.cluster.build) as older:
        until(lambda: older.nodes[0].read_view().get("featureLevel", 0) >= 30, "the level rises")
        left = take_step(older, "leave", cluster=w.cluster.nodes[0].read_view()["clusterIdentity"], endpoints=w.url)
        move = {"id": left["id"]}
        take_step(w.cluster, "arrive", cluster=left["ownCluster"], endpoints=w.url, origin=left["origin"], **move)
        for cluster, step in (w.cluster, "clean"), (older, "close"), (older, "seal"):
            take_step(cluster, step, **move)
        page = older.call("POST", "/namespace/export", move, "arrived")["page"]
    w.cluster.call("POST", "/namespace/import", {"page": page, **move}, "arrived")
    take_step(w.cluster, "open", sequences={"ledger": 7}, **move)
    for method, body in ("POST", {}), ("GET", None):
        for role, status in ("client@arrived", 403), ("client", 200):
            assert ask(w, role, "arrived", method, "sequence/ledger", body)[0] == status
    native = Native(w.node, jwt("ann", "client@arrived"), "arrived")
    assert "all namespaces share ledger" in native.command(COMMAND_SEQUENCE_NEXT, ["ledger"])


# ---- viewers


def read_events(w, role, ns):
    """The events of the namespace up to the end of the saga `refused`."""
    link = http.client.HTTPSConnection("127.0.0.1", w.node.http, timeout=PATIENCE_S, context=w.node.tls)
    link.request("GET", "/api/v1/events?after=0.0",
                 headers={"Authorization": f"Bearer {jwt('ann', role)}", "X-Assent-Namespace": ns})
    lines = []
    with contextlib.closing(link):
        for line in link.getresponse():
            lines.append(line.decode())
            if b'"xid":"refused"' in line and b'"final":true' in line:
                return "".join(lines)
    raise AssertionError(lines)


def test_a_viewer_and_the_log_get_no_data(w):
    ns, url = "watched", f"{w.url}/ok?card={SECRET}"
    data = {"headers": {"Authorization": SECRET}, "payload": {"card": SECRET}}
    for path, body in (
            ("/transaction/saga?waitMs=20000", {"xid": "done", "customData": [SECRET],
                                                "steps": [{"actionUrl": url, "keepResult": True, **data}]}),
            ("/transaction/message", {"xid": "failing", "orderingKey": "k",
                                      "steps": [{"actionUrl": f"{w.url}/fail?{SECRET}", **data}]}),
            ("/transaction/workflow/prepare", {"xid": "flow", "name": "n", "callbackUrl": url, "data": SECRET}),
            ("/transaction/workflow/step", {"xid": "flow", "branch": "1", "op": "action", "status": "SUCCEEDED", "data": SECRET}),
            ("/process/start", {"xid": "trip", "name": "n", "url": url, "signingKey": 32 * "k", "input": [SECRET],
                                "signals": [{"name": "paid"}]}),
            ("/process/signal", {"xid": "trip", "name": "paid", "value": SECRET}),
            ("/process/advance", {"xid": "trip", "position": 0, "wait": {"name": "paid"}}),
            ("/process/advance", {"xid": "trip", "position": 1, "end": {"result": SECRET}}),
            ("/business/pay", {"mode": "SAGA", "steps": [{"actionUrl": url, **data}]}),
            ("/topics/paid", {"url": url}),
            ("/version/increment", {"node": "n", "value": {"card": SECRET}}),
            *(("/transaction/saga", {"xid": xid, "steps": [{"acknowledgeMs": 600_000}]}) for xid in ("error", "failure")),
            *(("/transaction/acknowledge", {"xid": xid, "branch": "01", "outcome": xid, "error": f"step {SECRET}: {SECRET}"})
              for xid in ("error", "failure"))):
        w.node.must("POST", path, body, ns)
    ask(w, "client", ns, "POST", "/api/dtmsvr/submit", {"gid": "dtm", "trans_type": "saga", "wait_result": True,
                                                        "payloads": ["{}"],
                                                        "steps": [{"action": w.url + "/refuse", "compensate": ""}]})
    await_error(w.cluster, "failing", SECRET, ns)
    w.node.must("POST", "/transaction/saga?waitMs=20000",
                {"xid": "refused", "steps": [{"actionUrl": w.url + "/refuse"}]}, ns)
    paths = ["transaction/done", "transaction/status/done", "transaction/failing", "transaction/refused", "transaction/flow",
             "transactions", "ordering-keys", "business", "business/pay", "topics", "topics/paid", "/api/dtmsvr/query?gid=done",
             "/api/dtmsvr/all", "/api/dtmsvr/queryKV?cat=topics", "/api/dtmsvr/query?gid=dtm", "audit?xid=failure",
             "version/current", "version/history", "process/trip",
             *(f"transaction/{xid}{more}" for xid in ("error", "failure", "dtm") for more in ("", "/actions"))]
    readers = [lambda role, path=path: ask(w, role, ns, "GET", path)[1] for path in paths] + [
        lambda role: Native(w.node, jwt("ann", role), ns).query(QUERY_TXN, ["done"]), lambda role: read_events(w, role, ns)]
    for i, read in enumerate(readers):
        assert SECRET in read(f"client@{ns}"), (i, read(f"client@{ns}"))
        for role in "viewer", f"viewer@{ns}":
            assert SECRET not in read(role) and "FORBIDDEN" not in read(role), (i, read(role))
    shown = json.loads(ask(w, "viewer", ns, "GET", "transaction/done")[1])["data"]["branches"][0]
    assert [shown[key] for key in ("actionUrl", "headers", "payload", "result")] == [
        f"{w.url}/ok?card=***", {"Authorization": "***"}, "***", "***"], shown
    for path in "transactions/waits", "transactions/actions":
        assert SECRET not in ask(w, "viewer", ns, "POST", path, {"xids": ["failing", "error", "failure"]})[1]
    document = json.loads(ask(w, "viewer", ns, "GET", "openapi.json")[1])
    for path in (path for path, methods in document["paths"].items() if "get" in methods):
        for name in "done", "failing", "refused", "flow", "pay", "paid", "error", "failure", "dtm":
            assert SECRET not in ask(w, "viewer", ns, "GET", re.sub(r"\{\w+\}", name, path))[1], path
    assert ask(w, "viewer", ns, "POST", "namespace/export", {})[0] == 403
    for name in "errorText", "text":
        statuses = [ask(w, f"{role}@{ns}", ns, "GET", f"transactions?{name}={SECRET[:3]}")[0] for role in ("viewer", "client")]
        assert statuses == [403, 200], (name, statuses)
    assert '"HTTP 500"' in w.node.log() and SECRET not in w.node.log()


def test_a_viewer_verifies_an_audit_log_with_masked_rows(w):
    w.node.must("POST", "/topics/audited", {"url": f"{w.url}/?card={SECRET}"}, "audited")
    w.node.must("DELETE", f"/topics/audited?reason=HTTP+500:+{SECRET}", None, "audited")
    w.node.must("POST", "/transaction/saga", {"xid": "s", "steps": [{"acknowledgeMs": 600_000}]}, "audited")
    w.node.must("POST", "/transaction/acknowledge", {"xid": "s", "branch": "01", "outcome": "failure", "error": SECRET},
                "audited")
    for role, hidden in ("viewer@audited", 3), ("client@audited", None):
        token = w.cluster.write_file("token", jwt("ann", role))
        done = w.cluster.ctl("--token-file", token, "--namespace", "audited", "--json", "audit", "verify", check=True)
        assert json.loads(done.stdout).get("hidden") == hidden, done


def test_metrics_show_a_caller_its_namespaces(w):
    def list_namespaces(role, path="/metrics"):
        page = ask(w, role, "", "GET", path)[1]
        names = set(re.findall(r'txn_namespace="((?:[^"\\]|\\.)*)"', page))
        return names, "\nassent_transactions{" in page, "\nassent_raft_term " in page

    for ns in "north", 'no"rth', "north-east":
        w.node.must("POST", "/quota", {"openTransactions": 9}, ns)
        w.node.must("POST", "/transaction/saga?waitMs=20000", {"steps": [{"actionUrl": w.url}]}, ns)
    for path in "/metrics", "/api/actuator/metrics":
        assert list_namespaces("viewer@north", path) == ({"north"}, False, True)
    assert list_namespaces('viewer@no"rth')[0] == {'no\\"rth'}
    names, has_sums, _ = list_namespaces("viewer")
    assert names >= {"north", "north-east"} and has_sums
    assert [bool(ask(w, role, "", "GET", "/api/metrics")[1]) for role in ("viewer", "viewer@north")] == [True, False]


# ---- options


def test_a_node_refuses_options_that_trust_strangers(w):
    node = w.cluster.nodes[0]
    assert "needs --jwt-issuer" in node.run_refused("--jwt-key-file", w.cluster.ca)
    assert "needs --peer-name" in node.run_refused("--join")


# ---- the cluster's own listeners


def test_a_call_does_not_reach_its_own_cluster(w):
    with Cluster(w.cluster.build, 2, listeners=["dtm-http", "dtm-grpc", "seata"]) as cluster, Cluster(w.cluster.build) as other:
        tick, refusal = "/api/v1/lamport/tick", "own listeners"
        targets = [(url, refusal) for node in cluster.nodes for url in (
            node.url + tick, f"http://localhost:{node.ports['http']}{tick}", f"{w.url}/redirect?to={node.url}{tick}",
            node.url + "/livez", f"http://127.0.0.1:{node.ports['dtm-http']}/api/dtmsvr/prepare",
            f"grpc://127.0.0.1:{node.ports['dtm-grpc']}/grpc.health.v1.Health/Check")]
        targets += [(f"http://127.0.0.1:{cluster.nodes[0].ports[name]}/api/v1/auth/login", " ") for name in ("seata", "rpc")]
        for i, (url, _) in enumerate(targets):
            step = {"actionUrl": url, **({} if url.startswith("grpc") else {"payload": {"clock": "reached"}})}
            cluster.call("POST", "/transaction/message", {"xid": f"own-{i}", "steps": [step]})
        for i, (_, error) in enumerate(targets):
            await_error(cluster, f"own-{i}", error)
        assert not cluster.call("GET", "/clocks/lamport")["names"]
        assert not cluster.call("GET", "/transactions?status=COMMITTED")["transactions"]
        forged = {"steps": [{"actionUrl": cluster.nodes[0].url + tick, "headers": {"assent-caller": "another"}}]}
        assert cluster.send("POST", "/api/v1/transaction/message", forged)[0] == 400
        step = {"actionUrl": other.nodes[0].url + tick, "payload": {"clock": "reached"}}
        assert cluster.call("POST", "/transaction/saga?waitMs=20000", {"steps": [step]})["status"] == "COMMITTED"


def main():
    url = Participant(take_call).url
    rules = [f"payroll@{url}/own=payroll", f"*@{url}/both=all", f"payroll@{url}/both=payroll", f"{url}/old=old",
             f"@{url}/default=all"]
    cluster = Cluster(sys.argv[1], listeners=["dtm-grpc", "seata"], secure=True,
                      options=["--jwt-secret-file", "secret", *(f"--branch-secret={rule}" for rule in rules)])
    for name, text in {"secret": JWT_SECRET, **KEYS}.items():
        cluster.write_file(name, text)
    failed = 0
    with cluster:
        until(lambda: cluster.nodes[0].read_view().get("featureLevel", 0) >= 29, "the level rises")
        w = types.SimpleNamespace(cluster=cluster, node=Node(cluster.nodes[0]), url=url)
        for name, test in list(globals().items()):
            if name.startswith("test_") and (not sys.argv[2:] or any(part in name for part in sys.argv[2:])):
                try:
                    test(w)
                    print(f"ok: {name}", flush=True)
                except AssertionError:
                    print(f"FAILED: {name}", flush=True)
                    sys.excepthook(*sys.exc_info())
                    failed += 1
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
