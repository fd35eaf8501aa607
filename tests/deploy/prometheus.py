"""A real Prometheus that evaluates the rules of deploy/ on a cluster, and the commands that its alerts suggest.

The thresholds are unchanged.  Only time is shortened: a rule waits a second, and looks back seconds instead of minutes."""
import json
import os
import re
import subprocess
import sys
import time
import urllib.parse
import urllib.request
from pathlib import Path

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from processes import PATIENCE_S, free_ports, until  # noqa: E402

SOURCES = Path(__file__).resolve().parents[2]
RULES = (SOURCES / "deploy/prometheus/assent-alerts.yaml").read_text(encoding="utf-8")
RUNBOOKS = (SOURCES / "docs/operate/alerts.md").read_text(encoding="utf-8")
EXIT_USAGE = 2


class Prometheus:
    """It ends with the cluster.  `cleared` collects the alerts of all instances that have fired and cleared."""
    cleared = set()

    def __init__(self, cluster, ca=None, hour_s=30):
        self.cluster, self.address, self.fired = cluster, f"127.0.0.1:{free_ports(1)[0]}", {}
        rules = re.sub(r"for: \w+", "for: 1s", re.sub(r"\[\d+m\]", "[10s]", RULES.replace("[1h]", f"[{hour_s}s]")))
        job = {"job_name": "assent", "static_configs": [{"targets": cluster.list_addresses()}]}
        if cluster.tls:
            job |= {"scheme": "https", "tls_config": {"ca_file": str(ca or cluster.ca)},
                    "authorization": {"credentials": cluster.token}}
        config = {"global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "scrape_configs": [job],
                  "rule_files": [str(cluster.write_file("assent-alerts.yaml", rules))]}
        cluster.spawn("prometheus", f"--config.file={cluster.write_file('prometheus.yaml', json.dumps(config))}",
                      f"--web.listen-address={self.address}", f"--storage.tsdb.path={cluster.folder}/prometheus",
                      "--log.level=error", stdout=subprocess.DEVNULL)
        self.await_scrapes()

    def read(self, path):
        with urllib.request.urlopen(f"http://{self.address}/api/v1/{path}", timeout=PATIENCE_S) as response:
            return json.load(response)["data"]

    def await_scrapes(self):
        """Until each running node was scraped from now on, so that a rate has a start and no metric is just absent."""
        running = sum(node.process is not None for node in self.cluster.nodes)
        query = urllib.parse.quote(f"count(timestamp(assent_raft_term) > {time.time()}) == {running}")
        until(lambda: self.read(f"query?query={query}")["result"], "Prometheus scrapes the nodes", tolerate=OSError)

    def read_evaluations(self):
        return {(group["name"], group["lastEvaluation"]) for group in self.read("rules")["groups"]}

    def find_alert(self, name):
        """Pending or firing; None if it is inactive."""
        return next((alert for alert in self.read("alerts")["alerts"] if alert["labels"]["alertname"] == name), None)

    def list_commands(self, name, values):
        """The commands in the alert and in its runbook, with the placeholders filled in."""
        runbook = RUNBOOKS.split(f"\n### {name}\n")[1].split("\n### ")[0]
        text = " ".join(f"{self.fired[name]['annotations']['description']} {runbook}".split())
        values = {"NAMESPACE": "shop", "WHO": "ann", "WHY": "a test", **values}
        return [[values.get(word, word) for word in command.split()]
                for command in dict.fromkeys(re.findall(r"`assentctl ([^`]*)`", text))]

    def expect_firing(self, name, provoke=lambda: None, shows=None, **values):
        """Repeats `provoke` until the alert fires.  The suggested commands that only read must then print `shows`."""
        def check():
            alert = self.find_alert(name)
            if alert and alert["state"] == "firing":
                return alert
            provoke()
            return None

        self.fired[name] = until(check, f"{name} fires")
        summary = self.fired[name]["annotations"]["summary"]
        print(f"{name} fires: {summary}", flush=True)
        assert not re.search(r"<no value>|%!|error expanding|NaN|Inf|  ", summary), summary
        output = ""
        for words in self.list_commands(name, values):
            if not {"--by", "transfer", "events"} & set(words):  # metrics_exist.py follows the event stream
                done = self.cluster.ctl("--timeout", "10", *words)
                assert done.returncode != EXIT_USAGE and done.stdout != "none\n", done
                output += done.stdout + done.stderr
        assert re.search(shows, output) if shows else not output, (name, output)

    def run_remedy(self, name, **values):
        """Runs the suggested command that changes something."""
        [words] = [words for words in self.list_commands(name, values) if {"--by", "transfer"} & set(words)]
        self.cluster.ctl(*words, check=True)

    def expect_cleared(self, *names):
        def is_cleared():
            """An alert also vanishes while a scrape fails."""
            if self.find_alert(name):
                return False
            self.await_scrapes()
            scraped = self.read_evaluations()
            until(lambda: not scraped & self.read_evaluations(), "the rules are evaluated again")
            return not self.find_alert(name)

        for name in names:
            assert name in self.fired
            until(is_cleared, f"{name} clears")
            print(f"{name} clears", flush=True)
            self.cleared.add(name)
