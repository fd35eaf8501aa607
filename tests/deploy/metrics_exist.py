#!/usr/bin/env python3
"""Alerts, dashboard and manual name only metrics that a node has, with labels that these have.

    metrics_exist.py SOURCES BUILD

Three nodes run with TLS, so that every metric is there, and the leader's page is also held against the rules of
histograms: no bucket holds less than the one before it, and none more than all.  The alerts name sections of the manual,
which must exist too, and every command that alerts and runbooks suggest is run."""
import os
import re
import sys
from typing import Dict, List, Set

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from databases import Postgres  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import free_ports, until  # noqa: E402

FILES = ("deploy/prometheus/assent-alerts.yaml", "deploy/grafana/assent.json", "docs/operate/monitoring.md",
         "docs/operate/alerts.md")
LINE = re.compile(r"^(assent_\w+)(?:{(.*)})? (\S+)$", re.MULTILINE)
LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')
# A name, and the matchers or the labels behind it; in JSON quotes are escaped.
USE = re.compile(r'\b(assent_\w+)(?:{([^{}]*)})?')
MATCHER = re.compile(r'(\w+) ?(?:=~|!~|!=|=) ?\\?"')
RUNBOOK = re.compile(r"runbook: (\S+)#(\S+)")
# What Prometheus adds to each series.
ADDED = {"job", "instance", "namespace"}


def exposed(page: str) -> Dict[str, Set[str]]:
    """Names and their labels.  People call a histogram by the name without _bucket."""
    found: Dict[str, Set[str]] = {name: set() for name in re.findall(r"^# TYPE (\S+) histogram$", page, re.MULTILINE)}
    for name, labels, _ in LINE.findall(page):
        found.setdefault(name, set()).update(label for label, _ in LABEL.findall(labels))
    return found


def histograms(page: str) -> List[str]:
    """Buckets that are not cumulative."""
    wrong: List[str] = []
    last: Dict[str, float] = {}
    for name, labels, value in LINE.findall(page):
        if not name.endswith("_bucket"):
            continue
        series = name + ",".join(f"{k}={v}" for k, v in LABEL.findall(labels) if k != "le")
        if float(value) < last.get(series, 0):
            wrong.append(f"/metrics: {name}{{{labels}}} holds less than the bucket before it")
        last[series] = float(value)
    return wrong


def uses(sources: str, file: str, there: Dict[str, Set[str]]) -> List[str]:
    with open(os.path.join(sources, file), encoding="utf-8") as text:
        content = text.read()
    wrong: List[str] = []
    for use in USE.finditer(content):
        line = f"{file}:{content.count(chr(10), 0, use.start()) + 1}"
        name, matchers = use.groups()
        if name not in there:
            wrong.append(f"{line}: no node has the metric {name}")
            continue
        for label in MATCHER.findall(matchers or ""):
            if label not in there[name] | ADDED:
                wrong.append(f"{line}: {name} has no label {label}")
    return wrong


def runbooks(sources: str) -> List[str]:
    with open(os.path.join(sources, FILES[0]), encoding="utf-8") as text:
        content = text.read()
    wrong: List[str] = []
    for page, anchor in RUNBOOK.findall(content):
        with open(os.path.join(sources, page), encoding="utf-8") as text:
            headings = re.findall(r"^#+ (.*)$", text.read(), re.MULTILINE)
        if anchor not in {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}:
            wrong.append(f"{FILES[0]}: {page} has no section {anchor}")
    if len(RUNBOOK.findall(content)) != content.count("alert: "):
        wrong.append(f"{FILES[0]}: an alert names no section of the manual")
    return wrong


def read_metrics(cluster: Cluster) -> str:
    return str(cluster.find_leader().request("GET", "/metrics")[1])


def bound_label_sets(cluster: Cluster) -> None:
    for i in range(210):
        cluster.call("POST", "/transaction/saga", {"businessType": f"type-{i}", "steps": [{}]}, "many")
    counts = re.findall(r'^assent_business_transactions_total{txn_namespace="many",business_type="(.*?)".*"committed"} (.*)',
                        read_metrics(cluster), re.MULTILINE)
    assert len(counts) == 200 and counts[-1] == ("*", "11"), counts


def test_new_resources(cluster: Cluster) -> None:
    """A follower must know a resource that was just added."""
    for i in range(5):
        cluster.call("PUT", f"/resource/r{i}", {"kind": "postgresql", "address": f"127.0.0.1:{free_ports(1)[0]}",
                                                "database": "d", "user": "u"})
        for node in cluster.nodes:
            assert node.request("POST", f"/api/v1/resource/r{i}/test", {"node": node.number})[0] == 409


def leave_unverified(cluster: Cluster, xid: str) -> None:
    cluster.call("POST", "/transaction/begin", {"xid": xid, "mode": "XA", "branches": [{"branch": "b", "resource": "mail"}]},
                 "shop")
    cluster.call("POST", "/transaction/commit", {"xid": xid, "prepared": True}, "shop")
    cluster.call("POST", "/transaction/finished", {"xid": xid, "branch": "b", "outcome": "UNVERIFIED"}, "shop")
    until(lambda: cluster.call("GET", f"/transaction/{xid}", namespace="shop")["status"] == "COMMITTED", f"{xid} ends")


def watch_failed_call(cluster: Cluster, words: List[str]) -> None:
    """The saga `s` is in the namespace shop, which the command must cover."""
    output = cluster.folder / "events"
    with open(output, "w", encoding="utf-8") as file:
        stream = cluster.spawn(f"{cluster.build}/client/ctl/assentctl", "--endpoints", cluster.nodes[0].url, *words, stdout=file,
                               env=os.environ | {"ASSENT_CA_FILE": str(cluster.ca), "ASSENT_TOKEN": str(cluster.token)})

    def has_event() -> bool:
        assert stream.poll() is None, words
        cluster.ctl("--namespace", "shop", "txn", "retry", "s", "--by", "ann", "--reason", "a test", check=True)
        return "call" in output.read_text(encoding="utf-8")

    until(has_event, f"{words} shows a failed call")
    stream.terminate()


def run_suggested_command(cluster: Cluster, command: str) -> None:
    """Fills in the placeholders, and checks the effect of a command that has one."""
    xid = "unverified" if "txn settle" in command else "undecided" if "txn back" in command else "s"
    values = {"NAMESPACE": "shop", "XID": xid, "NAME": "bank", "WHO": "ann", "WHY": "a test"}
    words = [values.get(word, word) for word in command.split()]
    if "events" in words:
        watch_failed_call(cluster, words)
        return
    leader = cluster.find_leader()
    shown = cluster.ctl(*words, check=True).stdout
    if "failing=true" in words or "outcome=HEURISTIC,UNVERIFIED" in words:
        assert "shop" in shown, shown
    elif "prepared" in words:
        assert "undecided" in shown, shown
    elif "settle" in words:
        assert cluster.ctl("txn", "list", "-A", "outcome=UNVERIFIED", check=True).stdout == "none\n"
    elif "back" in words:
        until(lambda: cluster.call("GET", f"/transaction/{xid}", namespace="shop")["status"] == "ROLLED_BACK", f"{xid} ends")
    elif "transfer" in words:
        until(lambda: cluster.find_leader() is not leader, "another node leads")


def run_suggested_commands(sources: str, cluster: Cluster, pg: Postgres) -> None:
    cluster.call("PUT", "/resource/bank", pg.resource | {"sharedWith": "*"})
    cluster.call("PUT", "/resource/mail", {"kind": "application", "sharedWith": "*"})
    leave_unverified(cluster, "unverified")
    begun = cluster.call("POST", "/transaction/begin", {"xid": "undecided", "mode": "XA", "timeoutMs": 0, "branches": [
        {"branch": "b", "resource": "bank"}]}, "shop")
    pg.execute(f"begin; prepare transaction '{begun['preparedIds']['b']}'")
    texts = []
    for file in FILES[0], "docs/operate/alerts.md":
        with open(os.path.join(sources, file), encoding="utf-8") as text:
            texts.append(" ".join(text.read().split()).replace("{{ $labels.outcome }}", "HEURISTIC"))
    commands = set(re.findall(r"`assentctl ([^`]*)`", " ".join(texts)))
    # The commands that change something come last, because the others must still find it.
    for command in sorted(commands, key=lambda command: ("--by" in command or "transfer" in command, command)):
        print("assentctl", command, flush=True)
        run_suggested_command(cluster, command)
    assert "shop" in cluster.ctl("txn", "list", "-A", "prefix=s", check=True).stdout
    assert cluster.ctl("txn", "force", "--all", "status=RUNNING", "prefix=x", "--by", "a", "--reason", "r").returncode != 0
    cluster.ctl("--namespace", "shop", "txn", "pause", "s", "--by", "ann", "--reason", "a test", check=True)
    assert "pause" in cluster.ctl("--namespace", "shop", "audit", "list", check=True).stdout


def main(sources: str, build: str) -> int:
    with Postgres() as pg, Cluster(build, 3, secure=True) as cluster:
        for i in range(20):
            cluster.call("POST", "/transaction/begin", {"xid": f"t{i}"})
            cluster.call("POST", "/transaction/commit", {"xid": f"t{i}"})
        port = free_ports(1)[0]
        cluster.call("POST", "/transaction/saga", {"xid": "s", "businessType": 'a"b', "steps": [
            {"actionUrl": f"http://127.0.0.1:{port}/a"}]}, "shop")
        until(lambda: cluster.call("GET", "/transaction/s", namespace="shop")["failures"], "a call fails")
        page = read_metrics(cluster)
        labels = rf'txn_namespace="shop",business_type="a\"b",participant="http://127.0.0.1:{port}"'
        assert f'assent_participant_calls_total{{{labels},outcome="success"}} 0' in page
        bound_label_sets(cluster)
        run_suggested_commands(sources, cluster, pg)
        test_new_resources(cluster)
    there = exposed(page)
    wrong = histograms(page) + runbooks(sources) + [w for file in FILES for w in uses(sources, file, there)]
    ended = 'assent_transactions_ended_total{outcome="committed"} 20'
    if ended not in page:
        wrong.append(f"/metrics: {ended} is missing")
    print("\n".join(wrong))
    print(f"{len(there)} metrics, {len(wrong)} wrong")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
