#!/usr/bin/env python3
"""Runs the conformance suite; README.md describes it."""
import argparse
import collections
import importlib
import itertools
import json
import os
import re
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "lib"))
from databases import MySql, Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from runner import exit_with, run_suite  # noqa: E402
from services import NODE_OPTIONS, World  # noqa: E402
from situations import ALONE, KILLS, PAIRED  # noqa: E402

LANGUAGES = sorted(path.parent.name for path in HERE.glob("*/prepare"))
SERVERS = {"postgresql": Postgres, "mariadb": MySql}
for subject in ("decisions", "votes", "copies", "uplinks", "handles", "events", "revocations",
                "process_runs", "process_failures", "process_steps", "process_commands", "process_commits",
                "process_kills"):
    importlib.import_module(subject)  # which adds its situations


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda text: Path(text).resolve())
    parser.add_argument("languages", nargs="+", choices=LANGUAGES)
    parser.add_argument("--database", choices=SERVERS, help="default: postgresql, or for a stack one that it supports")
    parser.add_argument("--tls", action="store_true", help="use a cluster with TLS, a token and a namespace")
    parser.add_argument("--pooler", action="store_true", help="use PostgreSQL behind PgBouncer in transaction mode")
    parser.add_argument("--only", default="", metavar="PATTERN", help="run the situations whose names match this expression")
    parser.add_argument("--share", nargs=2, type=int, default=[1, 1], metavar=("NUMBER", "COUNT"),
                        help="of the situations with two services, run only one of COUNT shares")
    parser.add_argument("--stack", nargs="?", const="all", metavar="WORDS",
                        help="in place of the default services, run the lines of each language's file `stacks`: "
                             "all (the default), first, or those with these words")
    parser.add_argument("--complete", action="store_true", help="run both databases and all stacks, as `make conformance` does")
    arguments = parser.parse_args()
    if arguments.pooler:
        if arguments.complete or arguments.database == "mariadb":
            parser.error("--pooler needs PostgreSQL, and so excludes --complete and --database mariadb")
        arguments.database = "postgresql"
    return arguments


def assign_stacks(languages, choice, database):
    """The labels of the chosen stacks for each database.  Those that support both take them in turns."""
    labels = collections.defaultdict(list)
    for language in languages:
        file = HERE / language / "stacks"
        lines = [line.split(maxsplit=1) for line in file.read_text().splitlines() if line.strip()] if file.exists() else []
        for number, (stack, text) in enumerate(lines[:1] if choice == "first" else lines):
            kinds = [kind for kind in SERVERS if kind in text and database in (None, kind)]
            if kinds and (choice in ("all", "first") or set(choice.split(",")) <= set(stack.split(","))):
                labels[kinds[number % len(kinds)]].append(f"{language}:{stack}")
    return labels


def plan_worlds(arguments):
    """Each has a database, whether it uses TLS, a share, and the labels of its services."""
    languages = arguments.languages
    if arguments.complete:  # CI has TLS with the other database
        stacks = assign_stacks(languages, "all", None)
        return [(kind, kind == "mariadb", (number, len(SERVERS)), languages + stacks[kind])
                for number, kind in enumerate(SERVERS, 1)]
    labels = (assign_stacks(languages, arguments.stack, arguments.database) if arguments.stack else
              {arguments.database or "postgresql": languages})
    return [(kind, arguments.tls, arguments.share, labels[kind]) for kind in labels]


def build_services(build, labels):
    """Returns the commands by label, and the names of the failures."""
    commands, failures = {}, []
    for label in dict.fromkeys(labels):
        language, _, stack = label.partition(":")
        done = subprocess.run([HERE / language / "prepare", build], env=os.environ | ({"STACK": stack} if stack else {}),
                              stdout=subprocess.PIPE, check=False)
        if done.returncode == 0:
            commands[label] = json.loads(done.stdout)
        else:
            failures.append(f"{label} does not build")
    return commands, failures


def list_runs(services, share):
    """Restarts are slow, so each service is killed beside only one other.  A stack calls only itself.

    A share has every situation of one service.  It takes the others in turns, so that it still has each pair."""
    number, count = share
    plain = [service for service in services if not service.stack]
    runs = list(itertools.product(ALONE, zip(plain)))
    for situations, pairs in (PAIRED, itertools.product(plain, plain)), (KILLS, zip(plain, plain[1:] + plain[:1])):
        for (row, situation), (column, pair) in itertools.product(enumerate(situations), enumerate(pairs)):
            if (row + column + column // len(plain)) % count == number - 1:
                runs.append((situation, pair))
    runs += [(situation, (service,) * size) for size, situations in ((1, ALONE), (2, PAIRED)) for situation in situations
             for service in services if service.stack and situation.in_stacks]
    return sorted(runs, key=lambda run: not run[0].is_exclusive)


def main():
    arguments = parse_arguments()
    plans = plan_worlds(arguments)
    commands, failures = build_services(arguments.build, [label for *_, labels in plans for label in labels])
    isolate_network()
    for kind, has_tls, share, labels in plans:
        with SERVERS[kind]() as server, Cluster(arguments.build, 3, NODE_OPTIONS, secure=has_tls) as cluster:
            world = World(cluster, server, {label: commands[label] for label in labels if label in commands},
                          server.start_pooler() if arguments.pooler else None)
            failures += run_suite(world, [run for run in list_runs(world.services, share)
                                          if re.search(arguments.only.replace(" ", "_"), run[0].__name__)])
    exit_with(failures if plans else ["no stack matches"])


if __name__ == "__main__":
    main()
