#!/usr/bin/env python3
"""Moves a namespace between two clusters and back under load, and kills the command and both leaders at every step.

Clients submit sagas to either cluster, repeat earlier ones, and draw numbers.  The command talks to the clusters through
proxies, which choose the moments of the kills: before and after each kind of request.  Every third move is also abandoned
once, with all of it copied.  Four further moves are each followed by a restore: of the source or the target, from before or
after the move.  The exit status is 1 if the history breaks a rule of check_history()."""
import argparse
import collections
import json
import random
import shutil
import subprocess
import sys
import threading
import time
import uuid
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Callable

sys.path.append(str(Path(__file__).resolve().parent.parent / "tests/lib"))
from nodes import Cluster  # noqa: E402
from participant import Call, Participant  # noqa: E402
from processes import until  # noqa: E402

NAMESPACE = "shop"
CLIENTS = 4
ATTEMPTS_MAX = 100


@dataclass
class History:
    calls: dict[str, set[str]] = field(default_factory=lambda: collections.defaultdict(set))  # xid -> incarnations
    tokens: list[tuple[float, int]] = field(default_factory=list)  # of first calls, with their arrival
    acknowledged: set[str] = field(default_factory=set)
    numbers: dict[str, set[int]] = field(default_factory=lambda: collections.defaultdict(set))  # key -> responses
    accepted: list[tuple[float, float, int]] = field(default_factory=list)  # new work: start, end, cluster
    moves: list[tuple[float, int]] = field(default_factory=list)  # start, target
    unexpected: list[str] = field(default_factory=list)
    repetitions: int = 0
    kills: int = 0
    restores: int = 0


class Workload:
    def __init__(self, clusters: list[Cluster], seed: int) -> None:
        self.clusters, self.history, self.stopping = clusters, History(), threading.Event()
        self.participant = Participant(self.record_call).address
        self.gates = [threading.Lock() for _ in range(CLIENTS)]
        self.only_repeats = False
        self.sent: list[tuple[str, str, dict[str, Any]]] = []
        self.threads = [threading.Thread(target=self.run_client, args=[random.Random(seed + i), self.gates[i]], daemon=True)
                        for i in range(CLIENTS)]

    def record_call(self, request: Call) -> int:
        incarnations = self.history.calls[request.headers["Assent-Xid"]]
        if not incarnations:
            self.history.tokens.append((time.monotonic(), int(request.headers["Assent-Token"])))
        incarnations.add(request.headers["Assent-Incarnation"])
        return 200

    def make_request(self, dice: random.Random) -> tuple[str, str, dict[str, Any]]:
        key = uuid.uuid4().hex
        if dice.random() < 0.3:
            return "/sequence/invoices", key, {}
        saga = {"xid": key, "steps": [{"actionUrl": f"http://{self.participant}/debit"}]}
        return "/transaction/saga", dice.choice([key, ""]), saga

    def set_repeating(self, only_repeats: bool) -> None:
        """Also waits for the requests in progress."""
        self.only_repeats = only_repeats
        for gate in self.gates:
            with gate:
                pass

    def run_client(self, dice: random.Random, gate: threading.Lock) -> None:
        while not self.stopping.wait(0.02):
            with gate:
                self.send_request(dice)

    def send_request(self, dice: random.Random) -> None:
        repeats = bool(self.sent) and (self.only_repeats or dice.random() < 0.4)
        path, key, body = dice.choice(self.sent[-dice.choice([10, 100000]):]) if repeats else self.make_request(dice)
        if self.only_repeats and not (body["xid"] in self.history.acknowledged if body else key in self.history.numbers):
            return
        side, started = dice.randrange(2), time.monotonic()
        status, text = dice.choice(self.clusters[side].nodes).request(
            "POST", f"/api/v1{path}", body, {"X-Assent-Namespace": NAMESPACE, **({"Idempotency-Key": key} if key else {})})
        if not repeats:
            self.sent.append((path, key, body))
        if status not in (0, 200, 410, 503, 504):
            self.history.unexpected.append(f"{path}: {status} {text}")
        if status != 200:
            return
        self.history.repetitions += repeats
        if not repeats:
            self.history.accepted.append((started, time.monotonic(), side))
        if body:
            self.history.acknowledged.add(body["xid"])
        else:
            self.history.numbers[key].add(json.loads(text)["data"]["first"])


class Mover:
    """Runs the command until it succeeds, and interrupts it once at each point."""

    def __init__(self, clusters: list[Cluster], history: History) -> None:
        self.clusters, self.history = clusters, history
        self.proxies = [Participant(self.make_proxy(cluster)).address for cluster in clusters]
        self.passed: set[tuple[str, bool, str]] = set()
        self.process: subprocess.Popen[str] | None = None
        self.is_sealed, self.stop_at = False, ""

    def interrupt(self, step: str, when: str) -> bool:
        point = (step, self.is_sealed, when)
        if not step or self.process is None or (point in self.passed and step != self.stop_at):
            return False
        self.passed.add(point)
        self.process.kill()
        return True

    def make_proxy(self, cluster: Cluster) -> Callable[[Call], tuple[int, bytes, dict[str, str]]]:
        def forward(request: Call) -> tuple[int, bytes, dict[str, str]]:
            is_move = request.method == "POST" and request.path.startswith("/api/v1/namespace/")
            step = json.loads(request.body).get("step", request.path.split("/")[-1]) if is_move else ""
            if self.interrupt(step, "before"):
                return 503, b"", {}
            leader = cluster.find_leader()
            view = leader.read_view()
            status, text = leader.request(request.method, request.path, request.body or None,
                                          {k: v for k, v in request.headers.items() if k.startswith(("X-Assent", "Assent"))})
            self.interrupt(step, "after")
            self.is_sealed = self.is_sealed or '"status":"SEALED"' in text
            return status or 504, text.encode(), {"Assent-Cluster": view.get("clusterIdentity", "unknown"),
                                                  "Assent-Cluster-Generation": view.get("generation", "unknown")}
        return forward

    def run_command(self, source: int, *more: str) -> int:
        self.process = subprocess.Popen(
            [f"{self.clusters[0].build}/client/ctl/assentctl", "--endpoints", self.proxies[source], "--timeout", "60",
             "namespace", "move", NAMESPACE, "--to", self.proxies[1 - source], "--sequences", "invoices", *more],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        output, status = self.process.communicate()[0], self.process.returncode
        if status > 0:
            print(output, end="")
        if status < 0:
            self.history.kills += 1
            for leader in [cluster.find_leader() for cluster in self.clusters]:
                leader.kill()
                leader.start()
            for cluster in self.clusters:
                cluster.start()
        return status

    def repeat_command(self, source: int, *more: str) -> None:
        if not any(self.run_command(source, *more) == 0 for _ in range(ATTEMPTS_MAX)):
            raise RuntimeError(f"the command has not succeeded in {ATTEMPTS_MAX} attempts")

    def abandon_move(self, source: int) -> None:
        self.stop_at, self.is_sealed = "open", False
        for _ in range(ATTEMPTS_MAX):
            if ("open", True, "before") in self.passed:
                break
            self.run_command(source)
        self.stop_at = ""
        self.repeat_command(source, "--abandon")

    def move_namespace(self, source: int, abandons: bool) -> None:
        self.history.moves.append((time.monotonic(), 1 - source))
        self.passed.clear()
        if abandons:
            self.abandon_move(source)
        self.passed.discard(("open", True, "before"))
        self.is_sealed = False
        self.repeat_command(source)


def restore_cluster(cluster: Cluster) -> None:
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        shutil.rmtree(node.data)
        node.restore(cluster.folder / "backup")
    cluster.start()


def move_and_restore(workload: Workload, mover: Mover, source: int, lost: int, is_backup_older: bool) -> None:
    """A restore loses the new work that its cluster has accepted since the backup, so clients only repeat requests from
    before the backup until the repair.  An older backup of the source is the exception: the target has all that followed."""
    history, cluster = workload.history, workload.clusters[lost]

    def back_up() -> None:
        until(lambda: cluster.ctl("snapshot", "save", str(cluster.folder / "backup")).returncode == 0, "it is saved")

    if is_backup_older:
        back_up()
    await_acceptance(history, source)
    workload.set_repeating(lost != source)
    history.moves.append((time.monotonic(), 1 - source))
    mover.is_sealed = False
    mover.repeat_command(source)
    if not is_backup_older:
        back_up()
    restore_cluster(cluster)
    history.restores += 1
    time.sleep(2)  # for the clients to try the restored cluster
    mover.passed.clear()
    until(lambda: cluster.ctl("clock", "advance").returncode == 0, "the counters are advanced")
    status, text = cluster.send("GET", "/api/v1/transactions?outcome=IN_DOUBT", None, NAMESPACE)
    for row in json.loads(text)["data"]["transactions"] if status != 410 else []:
        cluster.call("POST", f"/transaction/{row['xid']}/force", {"by": "jepsen", "reason": "it has ended since"}, NAMESPACE)
    if is_backup_older:
        mover.repeat_command(source, "--force")
    cluster.call("POST", "/namespace/confirm", {"all": True})
    until(lambda: cluster.ctl("settings", "set", "presumeAbort:=true", "--reason", "restored").returncode == 0, "it is set")
    workload.set_repeating(False)
    await_acceptance(history, 1 - source)


def check_history(history: History, owner: Cluster) -> list[str]:
    """No saga runs twice or is lost, no number repeats, and once the target of a move has accepted, the source does not."""
    faults = list(history.unexpected)
    faults += [f"saga {xid} ran as {sorted(runs)}" for xid, runs in history.calls.items() if len(runs) > 1]
    for xid in history.acknowledged | set(history.calls):
        status, text = owner.send("GET", f"/api/v1/transaction/status/{xid}", None, NAMESPACE)
        if status != 200 or '"status":"COMMITTED"' not in text or not history.calls.get(xid):
            faults.append(f"saga {xid} is lost: {text}")
    faults += [f"key {key} got {sorted(numbers)}" for key, numbers in history.numbers.items() if len(numbers) > 1]
    counts = collections.Counter(number for numbers in history.numbers.values() for number in numbers)
    faults += [f"number {number} was issued {count} times" for number, count in counts.items() if count > 1]
    ends = [start for start, _ in history.moves[1:]] + [time.monotonic()]
    for (start, target), end in zip(history.moves, ends):
        during = [accepted for accepted in history.accepted if start <= accepted[0] and accepted[1] <= end]
        opened = min((accepted[1] for accepted in during if accepted[2] == target), default=None)
        if opened is None:
            faults.append(f"cluster {target} has accepted nothing after a move")
            continue
        faults += [f"both clusters accepted, {began - opened:.3f} s after the target's first" for began, _, side in during
                   if side != target and began > opened]
        earlier = max((token for arrived, token in history.tokens if arrived < start), default=0)
        faults += [f"token {token} is below {earlier}" for arrived, token in history.tokens
                   if opened < arrived and token <= earlier]
    return faults


def await_acceptance(history: History, side: int) -> None:
    before = len(history.accepted)
    until(lambda: sum(accepted[2] == side for accepted in history.accepted[before:]) >= 50, "the owner accepts work")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--moves", type=int, default=4)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    options = parser.parse_args()
    with Cluster(options.build, 3, ["--election-ms", "1000"]) as old, Cluster(options.build, 3, old.options) as new:
        clusters = [old, new]
        old.call("POST", "/sequence/invoices", {}, NAMESPACE)
        # An unused namespace is open to everybody, so the clients start once the other cluster knows of this one.
        for first, second in (old, new), (new, old):
            first.ctl("namespace", "move", NAMESPACE, "--to", second.nodes[0].url, "--sequences", "invoices", check=True)
        workload = Workload(clusters, options.seed)
        history = workload.history
        mover = Mover(clusters, history)
        for thread in workload.threads:
            thread.start()
        for move in range(options.moves):
            await_acceptance(history, move % 2)
            mover.move_namespace(move % 2, abandons=move % 3 == 0)
            print(f"move {move + 1}: {history.kills} kills so far", flush=True)
        source = options.moves % 2
        await_acceptance(history, source)
        for is_source_lost, is_backup_older in (True, True), (False, True), (True, False), (False, False):
            move_and_restore(workload, mover, source, source if is_source_lost else 1 - source, is_backup_older)
            print(f"restore of the {'source' if is_source_lost else 'target'} from {'before' if is_backup_older else 'after'} "
                  f"a move: {history.kills} kills so far", flush=True)
            source = 1 - source
        owner = clusters[source]
        workload.stopping.set()
        for thread in workload.threads:
            thread.join()
        until(lambda: owner.call("GET", "/namespace", None, NAMESPACE)["unfinished"] == 0, "all sagas end")
        faults = check_history(history, owner)
    print(*faults[:20], f"seed {options.seed}: {len(history.calls)} sagas, {len(history.numbers)} numbers, "
          f"{history.repetitions} repetitions, {history.kills} kills, {history.restores} restores, {len(faults)} faults",
          sep="\n")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
