#!/usr/bin/env python3
"""Alerts, dashboard and manual name only metrics that a node has, with labels that these have.

    metrics_exist.py SOURCES BUILD

One node runs with TLS, so that every metric is there, and its page is also held against the rules of histograms: no
bucket holds less than the one before it, and none more than all.  The alerts name sections of the manual, which must
exist too."""
import os
import re
import sys
from typing import Dict, List, Set

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from nodes import Cluster  # noqa: E402
from processes import free_ports, until  # noqa: E402

FILES = ("deploy/prometheus/assent-alerts.yaml", "deploy/grafana/assent.json", "docs/how-to/monitoring.md",
         "docs/how-to/troubleshooting.md", "docs/how-to/alerts.md")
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


def bound_label_sets(cluster: Cluster) -> None:
    for i in range(210):
        cluster.call("POST", "/transaction/saga", {"businessType": f"type-{i}", "steps": [{}]}, "many")
    counts = re.findall(r'^assent_business_transactions_total{txn_namespace="many",business_type="(.*?)".*"committed"} (.*)',
                        cluster.send("GET", "/metrics")[1], re.MULTILINE)
    assert len(counts) == 200 and counts[-1] == ("*", "11"), counts


def run_suggested_commands(sources: str, cluster: Cluster) -> None:
    """Those of the rules and runbooks that need no placeholder, stream, database or second node."""
    texts = []
    for file in FILES[0], "docs/how-to/alerts.md":
        with open(os.path.join(sources, file), encoding="utf-8") as text:
            texts.append(" ".join(text.read().split()).replace("{{ $labels.outcome }}", "HEURISTIC"))
    for command in set(re.findall(r"`assentctl ([^`]*)`", " ".join(texts))):
        if not re.search("NAME|XID|^events|^member transfer", command):
            shown = cluster.ctl(*command.split(), check=True).stdout
            assert "failing=true" not in command or "shop" in shown, shown
    assert "shop" in cluster.ctl("txn", "list", "-A", "prefix=s", check=True).stdout
    assert cluster.ctl("txn", "force", "--all", "status=RUNNING", "prefix=x", "--by", "a", "--reason", "r").returncode != 0
    cluster.ctl("--namespace", "shop", "txn", "pause", "s", "--by", "ann", "--reason", "a test", check=True)
    assert "pause" in cluster.ctl("--namespace", "shop", "audit", "list", check=True).stdout


def main(sources: str, build: str) -> int:
    with Cluster(build, secure=True) as cluster:
        for i in range(20):
            cluster.call("POST", "/transaction/begin", {"xid": f"t{i}"})
            cluster.call("POST", "/transaction/commit", {"xid": f"t{i}"})
        port = free_ports(1)[0]
        cluster.call("POST", "/transaction/saga", {"xid": "s", "businessType": 'a"b', "steps": [
            {"actionUrl": f"http://127.0.0.1:{port}/a"}]}, "shop")
        until(lambda: cluster.call("GET", "/transaction/s", namespace="shop")["failures"], "a call fails")
        page = cluster.send("GET", "/metrics")[1]
        labels = rf'txn_namespace="shop",business_type="a\"b",participant="http://127.0.0.1:{port}"'
        assert f'assent_participant_calls_total{{{labels},outcome="success"}} 0' in page
        bound_label_sets(cluster)
        run_suggested_commands(sources, cluster)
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
