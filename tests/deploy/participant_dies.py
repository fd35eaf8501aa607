#!/usr/bin/env python3
"""When a participant dies, a real Prometheus raises its alert; when it is back, the alert goes.

    participant_dies.py SOURCES BUILD        exit status 77: Prometheus is not installed

Three nodes, a bank and Prometheus run on free ports of 127.0.0.1, and end with the test.  The alerts are those of
deploy/, but Prometheus looks every second, and they wait a second where they wait for minutes."""
import json
import os
import re
import shutil
import subprocess
import sys
import urllib.request
from typing import Any, Dict

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import free_ports, until  # noqa: E402

ALERT = "AssentParticipantDown"
OUTAGES = "AssentNodeDown", "AssentNoLeader", "AssentClusterDown"  # with one, two and three nodes down


def prometheus(cluster: Cluster, sources: str) -> str:
    """Starts it; its address."""
    with open(f"{sources}/deploy/prometheus/assent-alerts.yaml", encoding="utf-8") as text:
        rules = re.sub(r"for: \w+", "for: 1s", text.read())
    with open(f"{cluster.folder}/assent-alerts.yaml", "w", encoding="utf-8") as file:
        file.write(rules)
    with open(f"{cluster.folder}/prometheus.yaml", "w", encoding="utf-8") as file:
        json.dump({"global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
                   "rule_files": ["assent-alerts.yaml"],
                   "scrape_configs": [{"job_name": "assent", "static_configs": [{"targets": cluster.list_addresses()}]}]}, file)
    address = f"127.0.0.1:{free_ports(1)[0]}"
    cluster.spawn("prometheus", f"--config.file={cluster.folder}/prometheus.yaml", f"--web.listen-address={address}",
                  f"--storage.tsdb.path={cluster.folder}/prometheus", "--log.level=error", stdout=subprocess.DEVNULL)
    return address


def alerts(address: str) -> Dict[str, Any]:
    """Those that fire, by name."""
    with urllib.request.urlopen(f"http://{address}/api/v1/alerts", timeout=10) as answer:
        found = json.load(answer)["data"]["alerts"]
    return {alert["labels"]["alertname"]: alert for alert in found if alert["state"] == "firing"}


def scrapes_all(address: str, nodes: int) -> bool:
    with urllib.request.urlopen(f"http://{address}/api/v1/query?query=sum(up)", timeout=10) as answer:
        return bool(json.load(answer)["data"]["result"][0]["value"][1] == str(nodes))


def main(sources: str, build: str) -> int:
    if shutil.which("prometheus") is None:
        print("SKIPPED: Prometheus is not installed (apt-get install prometheus)")
        return 77
    isolate_network()
    with Cluster(build, 3) as cluster:
        bank, at = cluster.start_bank("alice=1000")
        watch = prometheus(cluster, sources)
        until(lambda: scrapes_all(watch, 3), "Prometheus reads three nodes", tolerate=(OSError, LookupError))
        assert ALERT not in alerts(watch), alerts(watch)
        bank.terminate()
        bank.wait()
        cluster.call("POST", "/transaction/saga", {"xid": "t", "retryBaseMs": 20, "retryCapMs": 50, "steps": [
            {"actionUrl": f"http://{at}/action", "compensateUrl": f"http://{at}/compensate",
             "payload": {"account": "alice", "amount": -100}}]})
        alert = until(lambda: alerts(watch).get(ALERT), f"{ALERT} fires", tolerate=OSError)
        print("fires:", alert["annotations"]["summary"], alert["annotations"]["description"])
        cluster.start_bank("alice=1000", at)
        until(lambda: cluster.call("GET", "/transaction/t")["status"] == "COMMITTED", "the transaction ends")
        until(lambda: ALERT not in alerts(watch), f"{ALERT} goes", tolerate=OSError)
        print("gone, and the transaction is COMMITTED")
        for i in range(5):  # a follower must know a resource that was just added
            cluster.call("PUT", f"/resource/r{i}", {"kind": "postgresql", "address": f"127.0.0.1:{free_ports(1)[0]}",
                                                    "database": "d", "user": "u"})
            for node in cluster.nodes:
                assert node.request("POST", f"/api/v1/resource/r{i}/test", {"node": node.number})[0] == 409
        for node, name in zip(cluster.nodes, OUTAGES):
            node.kill()
            until(lambda name=name: name in alerts(watch), f"{name} fires", tolerate=OSError)
        cluster.start()
        until(lambda: not set(OUTAGES) & set(alerts(watch)), "the alerts of the outage clear", tolerate=OSError)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
