#!/usr/bin/env python3
"""Services on the Python libraries of this checkout and of the last release call each other.  usage: released.py BUILD"""
import json
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent), str(HERE.parents[1] / "lib")]
import situations  # noqa: E402
from databases import Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from runner import exit_with, run_suite  # noqa: E402
from services import World  # noqa: E402

COMMIT = "1c3d7f3e"


def extract_service(folder):
    archive = subprocess.run(["git", "archive", COMMIT, "client/python", "tests/conformance/python"], cwd=HERE.parents[2],
                             capture_output=True, check=False)
    if archive.returncode != 0:
        print(f"SKIPPED: needs the git history with the commit {COMMIT}")
        sys.exit(77)
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)


def main():
    build = Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory() as folder:
        extract_service(folder)
        commands = {"new": json.loads(subprocess.check_output([HERE / "prepare", build])),
                    "old": json.loads(subprocess.check_output([HERE / "prepare", build, folder]))}
        isolate_network()
        with Postgres() as server, Cluster(build, 3) as cluster:
            world = World(cluster, server, commands)
            runs = [(each, pair) for each in situations.PAIRED for pair in (world.services, world.services[::-1])]
            failures = run_suite(world, runs)
    exit_with(failures)


if __name__ == "__main__":
    main()
