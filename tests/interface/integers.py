#!/usr/bin/env python3
"""Runs integers.mjs, a client in JavaScript, against a node.

usage: integers.py BUILD"""
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1] / "lib"))
from nodes import Cluster  # noqa: E402

if not shutil.which("node"):
    print("SKIPPED: Node.js is not installed")
    sys.exit(77)
with Cluster(sys.argv[1]) as cluster:
    subprocess.run(["node", Path(__file__).with_suffix(".mjs"), cluster.nodes[0].url], check=True)
