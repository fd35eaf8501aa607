#!/usr/bin/env python3
"""Input as people type and save it, through assentctl and HTTP, at a local cluster of three nodes with TLS.

    typed.py BUILD"""
import json
import os
import shutil
import ssl
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request

from node import PATIENCE_S, Participant, free_ports, until

CTL = os.path.abspath(os.path.join(sys.argv[1], "client/ctl/assentctl"))


def run(*words, stdin=None):
    return subprocess.run([CTL, "--timeout", "1m", *words], input=stdin, capture_output=True, timeout=3 * PATIENCE_S)


def ctl(*words, stdin=None):
    done = run(*words, stdin=stdin)
    assert done.returncode == 0, (words, done)
    return done.stdout.decode()


def data(*words):
    return json.loads(ctl("--json", *words))


def faults(*words):
    """Repeats the command while a node is not connected."""
    results = []

    def is_answered():
        results.append(run("--json", "faults", *words))
        return results[-1].returncode == 0
    until(is_answered, f"all nodes answer faults {words}")
    return json.loads(results[-1].stdout)


def save_as_utf16(path):
    """As Windows PowerShell's > does; returns the name of the copy."""
    with open(path, encoding="utf-8") as source, open(path + ".16", "w", encoding="utf-16", newline="\r\n") as copy:
        copy.write(source.read())
    return os.path.abspath(path + ".16")


def start_participant():
    """It requires a client certificate."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile="c/certs/ca.pem")
    context.load_cert_chain("c/certs/node-1.pem", "c/certs/node-1-key.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    return f"{Participant(tls=context).url}/call"


def shown_types_can_be_put(url):
    ctl("resource", "add", "bank", "kind=postgresql", "address=/nowhere", "user=u", "database=d")
    head = '"description": "手续费", "timeoutMs": "1m", "headers": {"X-A": "b"}, "retryFactor": 150, "parameters": [' \
           '{"name": "amount", "type": "number", "maximum": 99.10, "scale": 2}, {"name": "to", "type": "string"}]'
    payload = '"payload": {"n": 1.10, "big": 123456789012345678901234567890}'
    for mode, members in {
        "SAGA": f'"onFailure": "suspend", "steps": [{{"actionUrl": "{url}", "keepResult": true, {payload}}}]',
        "MESSAGE": f'"delayMs": 5, "steps": [{{"actionUrl": "{url}", {payload}}}]',
        "TCC": f'"order": "forward", "branches": [{{"branch": "b", "tryUrl": "{url}", "confirmUrl": "{url}", '
               f'"cancelUrl": "{url}", {payload}}}]',
        "XA": f'"branches": [{{"branch": "b", "resource": "bank", "statements": [{{"sql": "select :n"}}], {payload}}}]',
    }.items():
        ctl("business", "put", mode, "@-", stdin=f'{{"mode": "{mode}", {head}, {members}}}'.encode("utf-16"))
        shown, stored = ctl("business", "show", mode), ctl("--json", "business", "show", mode)
        assert all(part in shown for part in ("手续费", "60000", "1.10", "99.10", "901234567890")), shown
        assert "template" in json.loads(stored) and "template" not in json.loads(shown)
        for text in shown, stored:
            ctl("business", "put", "copy", "@-", stdin=text.encode())
            assert ctl("--json", "business", "show", "copy").replace('"copy"', f'"{mode}"') == stored


def http_takes_typed_values(endpoint):
    context = ssl.create_default_context(cafile="c/certs/ca.pem")

    def ask(path, body=None):
        for _ in range(100):
            try:
                with urllib.request.urlopen(endpoint + "/api/v1" + path, body, PATIENCE_S, context=context) as reply:
                    return reply.read().decode()
            except urllib.error.HTTPError as refusal:
                if refusal.code < 500:
                    return f"{refusal.code} {refusal.read().decode()}"
        raise TimeoutError(path)
    assert '"dGVzdA=="' in ask("/transaction/begin", '{"xid": "dGVzdA==", "timeoutMs": 0}'.encode("utf-8-sig"))
    assert "UTF-16" in ask("/transaction/begin", "{}".encode("utf-16"))
    assert data("txn", "show", "dGVzdA==")["xid"] == "dGVzdA=="
    assert "dGVzdA==" in ask("/transactions?fromUs=2020-01-01T08:00:00+08:00&failing=False")
    assert '"transactions":[]' in ask("/transactions?toUs=2020-01-01")
    assert '"transactions":[]' in ask("/transactions?olderThanMs=2d")
    assert "looks like milliseconds" in ask("/transactions?fromUs=1709164800000")
    assert "looks like seconds" in ask("/timestamp/events?toUs=1709164800")
    assert "looks like milliseconds" in ask("/transactions/force", b'{"by": "a", "reason": "b", "fromUs": 1709164800000}')
    assert data("txn", "status", "dGVzdA==")["status"] == "ACTIVE"


def faults_change_at_run_time(url):
    def rules():
        return [[rule["rule"] for rule in node["rules"]] for node in faults("show")]

    def ends(status):
        xid = data("saga", "submit", json.dumps([{"actionUrl": url}]), "retryBaseMs=50ms")["xid"]
        until(lambda: data("txn", "status", xid)["status"] == status, f"{xid} is {status}")
    rule = "Mode=saga, op=ACTION, fault=refuse"
    ends("COMMITTED")
    faults("set", rule)
    until(lambda: b"INVALID: --simulate: 'fault=explode'" in run("faults", "set", "fault=explode").stderr,
          "a bad rule is named")
    assert rules() == [[rule]] * 3
    ends("ROLLED_BACK")
    assert sum(node["rules"][0]["fired"] for node in faults("show")) > 0
    faults("clear")
    ends("COMMITTED")


def a_node_returns_with_its_options_and_without_its_data(folder):
    ctl("local", "kill", "3", "--dir", "c")
    shutil.rmtree("c/node-3")
    os.chdir("/")  # the options name node.yaml by a relative path
    assert "node.yaml" in ctl("local", "up", "--dir", f"{folder}/c")
    os.chdir(folder)
    assert [node["allowed"] for node in faults("show")] == [True] * 3
    third = os.environ["ASSENT_ENDPOINTS"].split(",")[2]
    assert data("--endpoints", third, "txn", "status", "dGVzdA==")["status"] == "ACTIVE"
    ctl("local", "kill", "3", "--dir", "c")
    ctl("local", "up", "--dir", "c", "--")
    until(lambda: b"node 3: FORBIDDEN" in run("faults", "set", "fault=refuse").stderr, "node 3 refuses rules")


def main():
    with tempfile.TemporaryDirectory(prefix="assent-typed-") as folder:
        os.chdir(folder)
        os.mkdir("c")
        ctl("cert", "init", "--dir", "c/certs")
        ca, cert, key = (save_as_utf16(f"c/certs/{name}.pem") for name in ("ca", "client", "client-key"))
        with open("node.yaml", "w", encoding="utf-8") as file:
            file.write(f"allow-simulated-faults: Yes\nlog-presize-mb: 0\ntls-ca-file: {ca}\n"
                       f"tls-call-cert-file: {cert}\ntls-call-key-file: {key}\n")
        try:
            ctl("local", "up", "--tls", "--dir", "c", "--port", str(free_ports(30)[0]), "--", "--config", "node.yaml")
            os.environ.update(ASSENT_CA_FILE=ca, ASSENT_ENDPOINTS=ctl("local", "endpoints", "--dir", "c").strip())
            url = start_participant()
            shown_types_can_be_put(url)
            http_takes_typed_values(os.environ["ASSENT_ENDPOINTS"].split(",")[0])
            faults_change_at_run_time(url)
            a_node_returns_with_its_options_and_without_its_data(folder)
        finally:
            ctl("local", "down", "--dir", f"{folder}/c")


if __name__ == "__main__":
    main()
