"""One damage: flip a bit, use the cluster in every way, and classify what happened."""
import random
import shutil
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from cluster import Cluster, Node, Request, Stuck, Unavailable, reserve_port
from model import CLOCKS, SEQUENCES, Client, Model, Wrong
from prepare import LAYOUTS, Prepared, copy_directory
from targets import KINDS, Flip, choose_flip

# The last one that applies is the result of a damage.
RESULTS = ["unaffected", "rebuilt", "exited", "refused", "stuck", "crashed", "wrong"]
FAILURES = RESULTS[-3:]
STORE_KINDS = ["table", "blob", "live.mdb"]  # the files that a running node reads rows from
STATES = ["stopped", "killed", "leader", "follower"]


class Plan(NamedTuple):
    seed: int
    number: int
    kind: str
    layout: str
    state: str  # of the damaged node; a running sole member is a leader

    def __str__(self) -> str:
        return f"damage {self.number}: {self.kind}, layout {self.layout}, {self.state}"


def list_situations(kind: str, layouts: list[str], states: list[str]) -> dict[tuple[str, str], float]:
    """Return the layouts and states in which a kind of file exists and matters, with their weights."""
    situations = {}
    for name in layouts:
        layout = LAYOUTS[name]
        weights = dict(zip(STATES, [1, 1, 2, 0] if layout.nodes == 1 else [1, 1, 3, 2]))
        if layout.has_levels != KINDS[kind].needs_levels or kind == "checkpoint" and layout.image and layout.nodes == 1:
            continue
        excluded = {"live.mdb": ["stopped", "killed"], "journal": ["stopped"], "backup": ["stopped", "killed"]}.get(kind, [])
        for state in states:
            if weights[state] and state not in excluded:
                situations[name, state] = layout.weight * weights[state] / sum(weights.values())
    return situations


def plan_damage(seed: int, number: int, kinds: list[str], layouts: list[str], states: list[str]) -> Plan:
    """The kinds take turns by their shares, so that even a short run has all of them."""
    turns = [kind for turn in range(max(KINDS[kind].share for kind in kinds)) for kind in kinds if turn < KINDS[kind].share]
    kind = turns[(number - 1) % len(turns)]
    situations = list_situations(kind, layouts, states)
    ((layout, state),) = random.Random(f"plan {seed} {number}").choices(list(situations), list(situations.values()))
    return Plan(seed, number, kind, layout, state)


class Trial:
    def __init__(self, build: Path, plan: Plan, prepared: Prepared, directory: Path) -> None:
        self.plan = plan
        self.prepared = prepared
        self.events: list[tuple[str, str]] = []
        self.steps: list[str] = []
        self.flip: Flip | None = None
        self.rng = random.Random(f"trial {plan.seed} {plan.number}")
        self.model = prepared.model.copy()
        self.cluster = Cluster(build, directory, prepared.members, self.events)
        self.cluster.memory_mb = 1 if plan.kind == "live.mdb" else self.rng.choice([1, 4, 4])
        nodes = self.cluster.nodes
        self.victim = self.rng.choice(nodes[-2:] if plan.kind == "checkpoint" else nodes)
        self.others = [node for node in nodes if node is not self.victim]
        self.suspects: list[str] = []

    def run(self) -> str:
        with self.cluster as cluster:
            copy_directory(self.prepared.directory / ("killed" if self.plan.state == "killed" else "stopped"), cluster.directory)
            try:
                self.attempt(self.use_cluster)
            except Unavailable:
                pass
            if self.plan.kind in ("image", "checkpoint") or self.plan.kind in ("table", "blob") and self.victim.refusals:
                cluster.stop(cluster.nodes, kill=True)
                self.attempt(self.restore_snapshot)
        self.events += [("rebuilt", f"node {node.number}: {line}") for node in cluster.nodes
                        for line in node.read_log().splitlines() if '"state_rebuilt"' in line or '"snapshot_damaged"' in line]
        return max((result for result, _ in self.events), key=RESULTS.index, default="unaffected")

    def attempt(self, step: Callable[[], None]) -> None:
        try:
            step()
        except (Wrong, Stuck) as error:
            self.events.append(("wrong" if isinstance(error, Wrong) else "stuck", f"{self.steps[-1]}: {error}"))

    def create_client(self, node: Node) -> Client:
        return Client(self.cluster, node, self.model, random.Random(self.rng.random()))

    def damage(self, directory: Path) -> None:
        names = self.rng.choice([SEQUENCES, CLOCKS, list(self.model.locks)])
        rng = random.Random(self.rng.random())
        for _ in range(20):
            if flip := choose_flip(self.plan.kind, directory, rng, names):
                try:
                    flip.apply(directory)
                except FileNotFoundError:
                    continue
                self.flip = flip
                self.suspects = flip.suspects
                self.steps.append("flip")
                return
        raise RuntimeError(f"{self.plan}: there is no such file")

    def use_cluster(self) -> None:
        cluster, kind = self.cluster, self.plan.kind
        running = self.plan.state in ("leader", "follower")
        if not running:
            self.damage(self.victim.data)
        self.steps.append("start")
        cluster.start(cluster.nodes)
        if self.others:
            cluster.make_leader(self.others[0] if self.plan.state == "follower" else self.victim)
        if kind == "backup":
            self.steps.append("back up")
            self.back_up()
            return
        if running:
            if kind == "journal" or self.rng.random() < 0.25:
                self.steps.append("write")
                self.write()
            if kind == "live.mdb":
                self.create_client(self.victim).add_sagas(8, 4000)  # the node writes the file in batches
            self.damage(self.victim.data)
        # The first step that meets the damage usually ends the node, so each must sometimes come first.
        steps = [self.read, self.write, *([self.replace] if self.others else [])]
        if kind in ("table", "blob") or self.rng.random() < 0.3:
            steps.append(self.back_up)
        self.rng.shuffle(steps)
        if running and (kind not in STORE_KINDS or self.rng.random() < 0.25):
            # Only a start reads most files, and a snapshot would replace some of them.
            steps.insert(self.rng.randint(0, len(steps) - 1) if kind in (*STORE_KINDS, "log") else 0, self.restart)
        if self.others:
            steps += [self.lead, self.compare_digests]
        for step in steps:
            self.steps.append(step.__name__.replace("_", " "))
            step()

    # ---- steps ----

    def read(self) -> None:
        self.create_client(self.victim).read(self.suspects)

    def write(self) -> None:
        self.create_client(self.victim).write(self.suspects)

    def restart(self) -> None:
        if self.plan.kind == "log" and not self.others and self.rng.random() < 0.5:
            self.create_client(self.victim).add_sagas(32, 24000)  # the journal moves entries into the damaged file
        self.cluster.stop([self.victim], kill=self.plan.kind == "journal" or self.rng.random() < 0.5)
        if self.plan.kind in ("image", "checkpoint") and self.rng.random() < 0.5:
            shutil.rmtree(self.victim.data / "state")  # the node now needs its snapshot
        self.cluster.start([self.victim])

    def replace(self) -> None:
        """A healthy follower loses its disk, and gets the state from a leader that may be damaged."""
        self.cluster.wait_until_ready()
        self.cluster.empty(self.others[-1])
        self.cluster.wait_until_ready()
        self.create_client(self.others[-1]).read(self.suspects)

    def lead(self) -> None:
        """Followers forward writes, so only a leader shows what it would respond."""
        if self.plan.state == "follower":
            self.cluster.make_leader(self.victim)
            self.write()

    def compare_digests(self) -> None:
        """A node that has diverged must notice that by itself."""
        digests: set[str] = set()

        def agree() -> bool:
            views = [node.send([Request("cluster")])[0].data for node in self.cluster.nodes]
            digests.clear()
            if all(view.get("ready") for view in views) and len({view["appliedIndex"] for view in views}) == 1:
                digests.update(view["digest"] for view in views)
            return len(digests) == 1

        try:
            self.cluster.wait_until("equal digests", agree)
        except Stuck:
            if digests:
                raise Wrong("nodes with different digests keep serving") from None
            raise

    def back_up(self) -> None:
        """An attempt may fail. A saved backup must be complete, or be rejected if it is damaged afterwards."""
        file = self.cluster.directory / "backup"

        def save() -> bool:
            self.cluster.wait_until_ready()
            return self.cluster.save_backup(self.victim, file) is None

        self.cluster.wait_until("a backup", save)
        if self.plan.kind == "backup":
            self.damage(file.parent)
        self.restore(file, self.model, may_refuse=self.plan.kind == "backup")

    def restore_snapshot(self) -> None:
        """Follow the advice of a node that cannot start, unless it has a newer snapshot by now."""
        original = self.prepared.directory / "stopped" / self.victim.data.name / "snapshots"
        for snapshot in sorted(original.iterdir())[-1:]:
            for data in self.victim.data, Path(f"{self.victim.data}.old"):
                if (file := data / "snapshots" / snapshot.name).exists():
                    self.steps.append("restore snapshot")
                    self.restore(file, self.prepared.snapshot_model, may_refuse=True)
                    return

    def restore(self, file: Path, model: Model, may_refuse: bool) -> None:
        directory = self.cluster.directory / f"restored-{len(self.steps)}"
        with ExitStack() as ports, Cluster(self.cluster.build, directory, [reserve_port(ports)], self.events) as copy:
            copy.memory_mb = 32
            try:
                if (error := copy.restore(file)) is None:
                    copy.start(copy.nodes)
                    client = Client(copy, copy.nodes[0], model, random.Random(self.rng.random()))
                    client.expect([(Request("namespace/confirm", {"all": True}), {})])
                    client.read(self.suspects)
                    return
            except Unavailable:
                error = "the restored node does not start"
        if not may_refuse:
            raise Wrong(f"the backup succeeded, but cannot be restored: {error}")
        self.events.append(("refused", str(error)))
