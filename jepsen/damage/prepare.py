"""Data directories that are written once, and copied for each damage."""
import json
import os
import random
import shutil
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import NamedTuple

from cluster import Cluster, Request, reserve_port
from model import Client, Model, Wrong
from targets import count_tables_by_level


class Layout(NamedTuple):
    weight: int
    nodes: int = 1
    has_levels: bool = True
    image: bool = True  # the newest snapshot of node 1 is an image; the others have checkpoints
    large_sagas: int = 0


LAYOUTS = {
    "image": Layout(47),
    "checkpoint": Layout(35, image=False),
    "large": Layout(5, image=False, large_sagas=24),  # more than the 8 MiB that a start verifies completely
    "three": Layout(13, nodes=3),
    "small": Layout(80, has_levels=False),
    "small-three": Layout(20, nodes=3, has_levels=False),
}


@dataclass
class Prepared:
    """`directory` has the nodes' directories after a crash, in killed/, and after a shutdown, in stopped/."""
    directory: Path
    members: list[int]
    model: Model
    snapshot_model: Model  # what the newest snapshots hold

    def save(self, directory: Path) -> None:
        copy_directory(self.directory, directory)
        (directory / "model.json").write_text(json.dumps([self.members, asdict(self.model), asdict(self.snapshot_model)]))

    @staticmethod
    def load(directory: Path) -> "Prepared":
        members, model, snapshot_model = json.loads((directory / "model.json").read_text())
        return Prepared(directory, members, Model(**model), Model(**snapshot_model))


def copy_directory(source: Path, destination: Path) -> None:
    """Keep hard links, since a checkpoint shares its files with the state."""
    copies: dict[int, str] = {}

    def copy_file(file: str, copy: str) -> None:
        first = copies.setdefault(os.stat(file).st_ino, copy)
        if first == copy:
            shutil.copyfile(file, copy)
        else:
            os.link(first, copy)

    shutil.copytree(source, destination, copy_function=copy_file, dirs_exist_ok=True)


def write_history(client: Client, layout: Layout) -> None:
    client.begin_holders()
    for _ in range(layout.large_sagas):
        client.add_sagas(1, 1 << 19)
    for _ in range(3):
        client.add_locks(200 if layout.has_levels else 50)
        client.add_sagas(120 if layout.has_levels else 20)
        client.advance_sequences()
        client.advance_clocks()
    if not layout.has_levels:
        return
    for _ in range(70):
        levels = count_tables_by_level(client.node.data)
        counts = sorted(count for level, count in levels.items() if level > 0)  # the tables of level 0 overlap
        if len(counts) >= 2 and counts[-1] >= 4 and counts[-2] >= 2:
            return
        client.add_locks(20)
        client.add_sagas(30)
    raise RuntimeError(f"the state does not get several tables in several levels: {levels}")


def take_snapshots(cluster: Cluster, layout: Layout) -> None:
    """No request takes a checkpoint, so tick a clock outside the model until one is due on every node."""
    first = cluster.nodes[0]
    index = max(cluster.call(node, "cluster").data["appliedIndex"] for node in cluster.nodes)

    def advance_log() -> bool:
        for _ in range(20):
            cluster.call(first, "lamport/tick", {"clock": "padding"})
        return all(view.data["snapshotIndex"] >= index
                   for node in cluster.nodes for view in cluster.call_all(node, [Request("cluster")]))

    cluster.wait_until("checkpoints", advance_log)
    cluster.stop(cluster.nodes, kill=False)
    cluster.options = []
    cluster.start(cluster.nodes)

    def take_image() -> bool:
        cluster.make_leader(first)
        return cluster.call(first, "cluster/snapshot", {}).data.get("nodeId") == first.number

    if layout.image:
        cluster.wait_until("an image", take_image)


def verify_model(client: Client, outdated: Model) -> None:
    """The undamaged data must match its model, and the comparison must be able to fail."""
    client.read([])
    try:
        Client(client.cluster, client.node, outdated, client.rng).read([])
    except Wrong:
        return
    raise RuntimeError("an outdated model was not noticed")


def prepare(build: Path, layout: Layout, directory: Path, seed: int, ports: ExitStack) -> Prepared:
    members = [reserve_port(ports) for _ in range(layout.nodes)]
    events: list[tuple[str, str]] = []
    model = Model()
    with Cluster(build, directory / "stopped", members, events) as cluster:
        client = Client(cluster, cluster.nodes[0], model, random.Random(seed))
        cluster.options = ["--snapshot-log-entries", "100", "--snapshot-log-mb", "1"]
        cluster.start(cluster.nodes)
        write_history(client, layout)
        take_snapshots(cluster, layout)
        snapshot_model = model.copy()
        for _ in range(8):
            client.add_sagas(4, 300 if layout.has_levels else 11000)  # the journal moves these large ones into LMDB
        client.add_sagas(24)
        client.write([])
        for node in cluster.nodes:
            cluster.call(node, "settings")  # returns when the node has everything
        cluster.stop(cluster.nodes, kill=True)
        copy_directory(cluster.directory, directory / "killed")
        cluster.start(cluster.nodes)
        verify_model(client, snapshot_model)
        cluster.stop(cluster.nodes, kill=False)
    if events:
        raise RuntimeError(f"without any damage, {events[0][1]}")
    for log in directory.glob("*/*.log"):
        log.unlink()
    return Prepared(directory, members, model, snapshot_model)
