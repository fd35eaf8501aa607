"""The preview of each action lists the calls that the participant then gets; and how assentctl shows the report.

    python3 previews.py BUILD"""
import collections
import fcntl
import itertools
import json
import os
import pty
import struct
import subprocess
import sys
import termios
from typing import Any, Callable

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from databases import Postgres  # noqa: E402
from nodes import Cluster  # noqa: E402
from participant import Call, Participant  # noqa: E402
from processes import PATIENCE_S, until  # noqa: E402

WHY = {"by": "ann", "reason": "a test"}
WHO = ["--by", "ann", "--reason", "a test"]
HOUR_MS = 3600000
SLOW = {"timeoutMs": HOUR_MS, "retryBaseMs": HOUR_MS, "retryCapMs": HOUR_MS}
DECISIONS = ("commit", "rollback", "continue", "reviewed")
PATIENT = ["--branch-timeout-ms", "600000"]
SECRET = "4111-1111"
CALLS: dict[str, list[str]] = collections.defaultdict(list)  # the paths, by case
RESPONSES: dict[str, dict[str, int]] = collections.defaultdict(dict)  # the statuses other than 200, by case and path
NUMBERS = itertools.count()


def take_call(call: Call) -> tuple[int, bytes]:
    """Serves /CASE/BRANCH/OP.  It never answers a query or a callback, so that those decide nothing."""
    _, case, path = call.path.split("?")[0].split("/", 2)
    status = 500 if path == "whole" else RESPONSES[case].get(path, 200)
    CALLS[case].append(path)
    return status, b'{"step":"done"}' if status == 200 else SECRET.encode()


class Case:
    """A transaction that rests in one status, because its next call is an hour away."""

    def __init__(self, cluster: Cluster, url: str) -> None:
        self.cluster, self.xid = cluster, f"case-{next(NUMBERS)}"
        self.url, self.is_ordered = f"{url}/{self.xid}", True
        self.others: list[str] = []  # the xids of the transactions that its actions affect

    def post(self, path: str, **fields: Any) -> Any:
        return self.cluster.call("POST", f"/transaction/{path}", {"xid": self.xid, **fields})

    def act(self, action: str, **fields: Any) -> None:
        if action in DECISIONS:
            action, fields = "settle", {"decision": action}
        self.cluster.call("POST", f"/transaction/{self.xid}/{action}", WHY | fields)

    def read_report(self, query: str = "") -> Any:
        return self.cluster.call("GET", f"/transaction/{self.xid}/actions{query}")

    def list_branches(self, *ops: str, names: str = "abc") -> list[dict[str, Any]]:
        return [{"branch": name, **{f"{op}Url": f"{self.url}/{name}/{op}" for op in ops}} for name in names]

    def await_rest(self) -> None:
        """No call is due or in progress, so the participant has got all that it will get."""
        def rests() -> bool:
            waits = self.cluster.call("POST", "/transactions/waits", {"xids": [self.xid, *self.others]})["waits"]
            return not {"RESPONSE", "CONCURRENCY", "BREAKER"} & {wait["reason"] for wait in waits}
        until(rests, f"{self.xid} rests")


def begin(c: Case, mode: str, **fields: Any) -> None:
    c.is_ordered = "order" in fields
    ops = ("try", "confirm", "cancel") if fields.get("execute") else ("confirm", "cancel")
    c.post("begin", mode=mode, branches=c.list_branches(*ops), **SLOW, **fields)


def decide(c: Case, mode: str, decision: str, failing: str, **fields: Any) -> None:
    RESPONSES[c.xid][failing] = 500
    begin(c, mode, **fields)
    c.post(decision)


def run_tries(c: Case, mode: str) -> None:
    RESPONSES[c.xid]["b/try"] = 500
    begin(c, mode, execute=True, order="forward")


def vote(c: Case, mode: str) -> None:
    c.others = [c.post("begin", xid=f"{c.xid}-parent", **SLOW)["xid"]]
    begin(c, mode, parent=c.others[0])
    c.post("commit")


def nest(c: Case, mode: str) -> None:
    begin(c, mode, order="reverse")
    c.others = [c.post("saga", xid=f"{c.xid}-child", parent=c.xid,
                       steps=c.list_branches("action", "compensate", names="xy"))["xid"]]


def declare_steps(c: Case) -> None:
    c.post("begin", **SLOW)
    for branch, name in ("a", "reserveSeat"), ("b", "chargeCard"):
        c.post("step", branch=branch, step=name, cancelUrl=f"{c.url}/{branch}/cancel", signingKey="0" * 64)


def announce(c: Case) -> None:
    declare_steps(c)
    c.post("step", branch="claim", callerBranch="row", queryUrl=f"{c.url}/whole", querySigningKey="0" * 64,
           queryPayload={})


def delegate(c: Case, delay_ms: int) -> None:
    declare_steps(c)
    c.post("delegate", branch="row", queryUrl=f"{c.url}/whole", signingKey="0" * 64, timeoutMs=delay_ms)
    until(lambda: delay_ms > 1 or CALLS[c.xid], "the first query")


def submit_saga(c: Case, responses: dict[str, int], step: dict[str, Any] | None = None, **fields: Any) -> None:
    RESPONSES[c.xid], c.is_ordered = responses, not fields.get("concurrent")
    steps = c.list_branches("action", "compensate", names="abcd")
    steps[2] |= step or {}
    c.post("saga", steps=steps, retryBaseMs=HOUR_MS, retryCapMs=HOUR_MS, **fields)


def submit_message(c: Case, path: str = "message", **fields: Any) -> None:
    RESPONSES[c.xid]["b/action"] = 500
    c.post(path, steps=c.list_branches("action"), **SLOW, **fields)


def block_key(c: Case) -> None:
    submit_message(c, orderingKey=c.xid)
    c.others = [c.post("message", xid=f"{c.xid}-next", orderingKey=c.xid, steps=c.list_branches("action", names="x"))["xid"]]


def prepare_workflow(c: Case) -> None:
    c.post("workflow/prepare", name="trip", callbackUrl=f"{c.url}/whole", retryBaseMs=HOUR_MS, retryCapMs=HOUR_MS)


Builder = Callable[[Case], None]


def list_two_phase_builders(mode: str) -> list[tuple[str, str, Builder]]:
    return [(mode, "ACTIVE", lambda c: begin(c, mode)),
            (mode, "ACTIVE", lambda c: nest(c, mode)),
            (mode, "RUNNING", lambda c: run_tries(c, mode)),
            (mode, "PREPARING", lambda c: vote(c, mode)),
            (mode, "COMMITTING", lambda c: decide(c, mode, "commit", "b/confirm", order="forward")),
            (mode, "ROLLING_BACK", lambda c: decide(c, mode, "rollback", "b/cancel")),
            (mode, "COMMITTED", lambda c: decide(c, mode, "commit", "")),
            (mode, "ROLLED_BACK", lambda c: decide(c, mode, "rollback", ""))]


BUILDERS: list[tuple[str, str, Builder]] = [
    *(builder for mode in ("TCC", "XA", "AT") for builder in list_two_phase_builders(mode)),
    ("TCC", "ACTIVE", declare_steps),
    ("TCC", "ACTIVE", announce),
    ("TCC", "PREPARING", lambda c: delegate(c, 1)),
    ("TCC", "PREPARING", lambda c: delegate(c, HOUR_MS)),
    ("SAGA", "RUNNING", lambda c: submit_saga(c, {"c/action": 500})),
    ("SAGA", "RUNNING", lambda c: submit_saga(c, {"c/action": 500}, concurrent=True)),
    ("SAGA", "RUNNING", lambda c: submit_saga(c, {"c/action": 202}, {"acknowledgeMs": HOUR_MS})),
    ("SAGA", "SUSPENDED", lambda c: submit_saga(c, {"c/action": 409}, onFailure="suspend")),
    ("SAGA", "ROLLING_BACK", lambda c: submit_saga(c, {"c/action": 409, "b/compensate": 500})),
    ("SAGA", "COMMITTED", lambda c: submit_saga(c, {})),
    ("SAGA", "ROLLED_BACK", lambda c: submit_saga(c, {"c/action": 409})),
    ("MESSAGE", "ACTIVE", lambda c: submit_message(c, "message/prepare", queryUrl=f"{c.url}/whole")),
    ("MESSAGE", "COMMITTING", submit_message),
    ("MESSAGE", "COMMITTING", lambda c: submit_message(c, delayMs=HOUR_MS)),
    ("MESSAGE", "COMMITTING", block_key),
    ("WORKFLOW", "ACTIVE", prepare_workflow),
]


def build(cluster: Cluster, url: str, builder: Builder, prelude: str = "") -> Case:
    c = Case(cluster, url)
    builder(c)
    c.await_rest()
    if prelude:
        c.act(prelude)
        c.await_rest()
    return c


def list_actions(c: Case) -> list[tuple[str, str]]:
    report = c.read_report()
    return [(a["action"], "") for a in report["actions"]] + [(a, p["branch"]) for p in report["pending"] for a in p["actions"]]


def compare_action(c: Case, action: str, branch: str) -> int:
    """Returns the number of calls."""
    before = c.cluster.call("GET", f"/transaction/{c.xid}")
    report = c.read_report(f"?action={action}&branch={branch}" if branch else f"?action={action}")
    preview, = report["actions"]
    assert preview["complete"] and c.cluster.call("GET", f"/transaction/{c.xid}") == before, preview
    fields = {"branch": branch} if branch else {}
    if action == "correct":
        fields["url"] = next(call["url"] for call in report["pending"] if call["branch"] == branch)
    RESPONSES[c.xid].clear()
    CALLS[c.xid].clear()
    c.act(action, **fields)
    c.await_rest()
    expected = [call["url"].removeprefix(c.url + "/") for call in preview["calls"] if call["dueUs"] == 0]
    arrange = list if c.is_ordered else sorted
    after = c.cluster.call("GET", f"/transaction/{c.xid}")
    context = (before["mode"], before["status"], action, preview, CALLS[c.xid], after["status"], after["outcome"])
    assert arrange(CALLS[c.xid]) == arrange(expected) and preview["status"] in ("", after["status"]), context
    assert (preview["status"] == "") == any(call["op"] in ("query", "callback") for call in preview["calls"]), context
    assert preview["outcome"] == (after["outcome"] if after["outcome"] != before["outcome"] else ""), context
    assert preview["hasEffect"] == (action != "retry" or bool(preview["calls"]) or after["status"] != before["status"]), context
    return len(expected)


def check_other_actions_are_refused(c: Case) -> None:
    allowed = {action for action, _ in list_actions(c)}
    for action in {"retry", "resume", "pause", "back", "force", *DECISIONS} - allowed:
        path, fields = ("settle", {"decision": action}) if action in DECISIONS else (action, {})
        assert c.cluster.send("POST", f"/api/v1/transaction/{c.xid}/{path}", WHY | fields)[0] in (400, 409), (c.xid, action)


def each_preview_lists_the_calls_that_follow(cluster: Cluster, url: str) -> None:
    calls = collections.Counter[str]()
    for mode, status, builder in BUILDERS:
        probe = build(cluster, url, builder)
        shown = cluster.call("GET", f"/transaction/{probe.xid}")
        assert (shown["mode"], shown["status"]) == (mode, status), shown
        for prelude in [""] + [a for a in ("pause", "force") if (a, "") in list_actions(probe)]:
            probe = build(cluster, url, builder, prelude)
            check_other_actions_are_refused(probe)
            for action, branch in list_actions(probe):
                calls[action] += compare_action(build(cluster, url, builder, prelude), action, branch)
    print(dict(calls))
    assert all(calls[action] > 0 for action in ("retry", "resume", "back", "skip", "correct", "force")), calls


def the_same_holds_after_a_restore(build_folder: str, url: str) -> None:
    undecided = [builder for _, status, builder in BUILDERS
                 if status in ("ACTIVE", "RUNNING", "SUSPENDED") and builder is not announce]
    with Cluster(build_folder, options=PATIENT) as cluster:
        groups = [[build(cluster, url, builder) for _ in range(4)] for builder in undecided]
        node = cluster.nodes[0]
        node.stop()
        subprocess.run([node.program, "recover", "--id", "1", "--data", node.data, "--accept-lost-entries",
                        "--raft-address", f"127.0.0.1:{cluster.peers[0]}"], check=True, capture_output=True)
        cluster.start()
        cluster.open_restored()
        for group in groups:
            until(lambda: all(c.read_report()["outcome"] == "IN_DOUBT" for c in group), "they are in doubt")
            check_other_actions_are_refused(group[0])
            for c, (action, branch) in zip(group, list_actions(group[0])):
                compare_action(c, action, branch)
                if c.read_report()["outcome"]:
                    compare_action(c, "reviewed", "")


def run_on_terminal(cluster: Cluster, *arguments: str) -> str:
    """With 80 columns."""
    reader, terminal = pty.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 80, 0, 0))
    with subprocess.Popen([f"{cluster.build}/client/ctl/assentctl", "--endpoints", cluster.nodes[0].url, *arguments],
                          stdout=terminal, stderr=terminal) as process:
        os.close(terminal)
        shown = b""
        with open(reader, "rb", buffering=0) as screen:
            try:
                while chunk := screen.read(4096):
                    shown += chunk
            except OSError:  # the program has closed the terminal
                pass
        assert process.wait(PATIENCE_S) == 0, shown
    text = shown.decode().replace("\r\n", "\n")
    print(text)
    assert max(map(len, text.splitlines())) <= 80
    return text


def assentctl_shows_the_report(cluster: Cluster, url: str) -> None:
    c = build(cluster, url, lambda c: delegate(c, 1))
    shown = run_on_terminal(cluster, "txn", "show", c.xid)
    assert "TCC" not in shown and "caller's local commit decides" in shown and "leaves the outcome UNVERIFIED" in shown
    assert "an instance of its caller" in " ".join(shown.split())
    shown = run_on_terminal(cluster, "txn", "back", c.xid, "--dry-run")
    assert "unless the caller has committed" in shown and "cancel" not in shown
    shown = run_on_terminal(cluster, "txn", "back", c.xid, "--dry-run", "--override")
    assert shown.index(f"cancel of chargeCard: {c.url}/b/cancel") < shown.index("cancel of reserveSeat")
    assert c.read_report()["status"] == "PREPARING"
    RESPONSES[c.xid]["b/cancel"] = 500
    cluster.ctl("txn", "back", c.xid, "--override", "--by", "ann", "--reason", "a long reason, " * 20, check=True)
    c.await_rest()
    assert "last error of chargeCard" in run_on_terminal(cluster, "txn", "show", c.xid)
    assert "BRANCH_NOT_FOUND" in cluster.ctl("txn", "skip", c.xid, "--branch", "unknown", *WHO).stderr
    cluster.ctl("txn", "skip", c.xid, "--branch", "chargeCard", *WHO, check=True)
    until(lambda: c.read_report()["status"] == "ROLLED_BACK", "the other step is cancelled")

    c = build(cluster, url, lambda c: submit_saga(c, {"c/action": 202}, {"acknowledgeMs": HOUR_MS}))
    assert "nothing to retry" in cluster.ctl("txn", "retry", c.xid, *WHO, check=True).stderr
    refused = cluster.ctl("txn", "resume", c.xid, "--dry-run")
    assert refused.returncode == 1 and "not allowed" in refused.stderr, refused
    c = build(cluster, url, lambda c: submit_saga(c, {"c/action": 409, "b/compensate": 500}))
    shown = run_on_terminal(cluster, "txn", "show", c.xid)
    assert "past error of c" in shown and "last error of b" in shown
    assert shown.index("Z  a ran") < shown.index("Z  c was refused: HTTP 409") < shown.index("Z  decided")


def assentctl_acts_only_on_what_its_preview_showed(cluster: Cluster, url: str) -> None:
    c = build(cluster, url, lambda c: submit_saga(c, {"c/action": 202, "d/action": 500}, {"acknowledgeMs": HOUR_MS},
                                                  businessType="previewed"))
    state = run_on_terminal(cluster, "txn", "back", c.xid, "--dry-run").split()[-1]
    listed = cluster.ctl("--json", "txn", "back", "--all", "businessType=previewed", "--dry-run", check=True).stdout
    c.post("acknowledge", branch="c", outcome="success")
    c.await_rest()
    assert "0 acted on, 1 refused" in cluster.ctl("txn", "back", "--only", cluster.write_file("listed", listed), *WHO).stdout
    refused = cluster.ctl("txn", "back", c.xid, "--state", state, *WHO)
    assert refused.returncode == 1 and "changed since the preview" in refused.stderr, refused
    assert "compensate of d" in refused.stdout and c.read_report()["status"] == "RUNNING"
    cluster.ctl("txn", "back", c.xid, "--state", refused.stdout.split()[-1], *WHO, check=True)

    c = build(cluster, url, lambda c: delegate(c, HOUR_MS))
    warned = cluster.ctl("txn", "force", "--all", "status=PREPARING", "--dry-run", check=True).stderr
    assert "caller's local commit decides" in warned and "leaves the outcome UNVERIFIED" in warned, warned


def a_login_sees_only_its_part(build_folder: str, url: str) -> None:
    with Postgres() as pg, Cluster(build_folder, secure=True) as cluster:
        cluster.call("PUT", "/resource/db", pg.resource)
        cluster.ctl("resource", "assign", "db", "sharedWith=*", "--reason", "a test", check=True)
        for namespace, host in ("shop", url), ("bank", url.replace("127.0.0.1", "localhost")):
            RESPONSES[namespace]["pay"] = 500
            cluster.call("POST", "/resource/db/outbox/create", {}, namespace)
            cluster.call("POST", "/transaction/saga", {"xid": "order", "onFailure": "retry", "steps": [
                {"actionUrl": f"{host}/{namespace}/pay?card={SECRET}", "retryLimit": 1}]}, namespace)
            until(lambda: cluster.call("GET", "/transaction/order", None, namespace)["status"] == "SUSPENDED", "it fails")

        def run_as(role: str, *arguments: str) -> Any:
            token = json.loads(cluster.ctl("--json", "identity", "add", f"user-{next(NUMBERS)}", "--role", f"{role}@shop",
                                           "--reason", "a test", check=True).stdout)["token"]
            return json.loads(cluster.ctl("--token-file", cluster.write_file("user", token), "--json", "--namespace", "shop",
                                          *arguments, check=True).stdout)

        hosts = run_as("operator", "participants")["participants"]
        assert [(h["participant"], h["calls"], h["failuresInRow"]) for h in hosts] == [(url, 1, 1)], hosts
        assert [table["namespace"] for table in run_as("operator", "outbox", "list")["outboxes"]] == ["shop"]
        assert len(cluster.call("GET", "/outboxes")["outboxes"]) == 2
        for role in "operator", "viewer":
            report = run_as(role, "txn", "show", "order")["report"]
            assert report["cause"]["code"] == "RETRIES_EXHAUSTED" and report["actions"][0]["calls"], report
            assert (SECRET in json.dumps(report)) == (role == "operator"), report


def main() -> None:
    url = Participant(take_call).url
    with Cluster(sys.argv[1], options=PATIENT) as cluster:
        assentctl_shows_the_report(cluster, url)
        assentctl_acts_only_on_what_its_preview_showed(cluster, url)
        each_preview_lists_the_calls_that_follow(cluster, url)
    the_same_holds_after_a_restore(sys.argv[1], url)
    a_login_sees_only_its_part(sys.argv[1], url)


if __name__ == "__main__":
    main()
