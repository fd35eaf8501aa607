"""Reads the CPU time of trees of processes."""
import collections
import contextlib
import os
from pathlib import Path


def read_cpu_seconds(groups: dict[str, list[int]]) -> dict[str, float]:
    """For each group, the time of its processes and their descendants, living or ended."""
    ticks: collections.Counter[int] = collections.Counter()
    children = collections.defaultdict(list)
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has ended
            fields = (folder / "stat").read_bytes().rpartition(b")")[2].split()
            ticks[int(folder.name)] = sum(map(int, fields[11:15]))
            children[int(fields[1])].append(int(folder.name))

    def sum_ticks(pids: list[int]) -> int:
        return sum(ticks[pid] + sum_ticks(children[pid]) for pid in pids)

    return {name: sum_ticks(pids) / os.sysconf("SC_CLK_TCK") for name, pids in groups.items()}
