#!/usr/bin/env python3
"""Services on the Java libraries of this checkout and of the last release call each other.  usage: released.py BUILD"""
import json
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent), str(HERE.parents[1] / "java"), str(HERE.parents[1] / "lib")]
import situations  # noqa: E402
from databases import Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from java import SOURCES, lock_folder, use_repository  # noqa: E402
from nodes import Cluster  # noqa: E402
from runner import exit_with, run_suite  # noqa: E402
from services import World  # noqa: E402

COMMIT, VERSION = "1c3d7f3e", "0.7.0"


def install_old_library(cache: Path, folder: Path) -> list[str]:
    """Returns its jars."""
    if not list(cache.glob(f"repository/assent/assent-spring-boot-starter/{VERSION}/*.jar")):
        archive = subprocess.check_output(["git", "-C", SOURCES, "archive", COMMIT, "client/java"])
        subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
        subprocess.run(["mvn", "-B", "-q", "-f", folder / "client/java", "install"], check=True)
    return [str(jar) for jar in cache.glob(f"repository/assent/*/{VERSION}/*.jar")]


def compile_old_service(folder: Path, jars: list[str]) -> str:
    """Returns its class path."""
    archive = subprocess.check_output(["git", "-C", SOURCES, "archive", COMMIT, "tests/conformance/java/src"])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    subprocess.run(["javac", "-proc:none", "-parameters", "-cp", ":".join(jars), "-d", folder / "old",
                    *folder.glob("tests/**/*.java")], check=True)
    return ":".join([str(folder / "old"), *jars])


def build_commands(folder: Path) -> dict[str, list[str]]:
    """Each has the service of its release.  The suite may be running too, so the jars go to another folder than its."""
    *options, path, main_class = command = json.loads(subprocess.check_output([HERE / "prepare", folder]))
    use_repository(cache := SOURCES / "build/java")
    with lock_folder(cache):
        jars = install_old_library(cache, folder)
    others = [entry for entry in path.split(":") if entry.endswith(".jar") and "/repository/assent/" not in entry]
    return {"new": command, "old": [*options, compile_old_service(folder, jars + others), main_class]}


def main(build: Path, commands: dict[str, list[str]]) -> None:
    isolate_network()
    with Postgres() as server, Cluster(build, 3) as cluster:
        world = World(cluster, server, commands)
        runs = [(each, pair) for each in situations.PAIRED for pair in (world.services, world.services[::-1])]
        failures = run_suite(world, runs)
    exit_with(failures)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="assent-java-") as temporary:
        main(Path(sys.argv[1]).resolve(), build_commands(Path(temporary)))
