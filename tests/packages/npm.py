#!/usr/bin/env python3
"""The manual's npm commands leave a project that has the server on Linux, and still installs on macOS.

    npm.py VERSION

Scripts stand in for the programs; dist.py runs the real ones."""
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

SOURCES = Path(__file__).resolve().parents[2]
sys.path += [str(SOURCES / "deploy/dist"), str(SOURCES / "tests/lib")]
from archive import Archive  # noqa: E402
from packages import create_npm_packages  # noqa: E402
from processes import require  # noqa: E402

ON_MACOS = "--import=data:text/javascript,Object.defineProperties(process,{platform:{value:'darwin'},arch:{value:'arm64'}})"


def run(command, project, **variables):
    offline = {f"npm_config_{name}": value for name, value in
               {"offline": "true", "audit": "false", "cache": str(project.parent / "cache")}.items()}
    return subprocess.run(command, shell=True, cwd=project, env=os.environ | offline | variables, capture_output=True,
                          text=True, check=False)


def pack_server(work, version):
    (work / "tree/bin").mkdir(parents=True)
    for name in "assentd", "assentctl":
        (work / "tree/bin" / name).write_text(f"#!/bin/sh\necho {name} runs\n")
        (work / "tree/bin" / name).chmod(0o755)
    (dist := work / "build/dist").mkdir(parents=True)
    create_npm_packages(Archive(work, work / "tree", work, version, ""), work / "packing", dist)
    return dist


def check_page(page, work, dist):
    [command] = re.findall(r"^ *(npm install .*assent-server.*)$", (SOURCES / "docs" / page).read_text(), re.MULTILINE)
    project = shutil.copytree(dist, work / "project")
    (project / "package.json").write_text("{}")
    done = run(f"{command} && npm ci && node_modules/.bin/assentd", project, ASSENT=str(work))
    assert done.stdout.endswith("assentd runs\n"), done
    done = run("npm ci --omit=dev", project)
    assert done.returncode == 0 and not list(project.glob("node_modules/assent-*")), done
    for install in "npm ci", "rm -r node_modules package-lock.json && npm install":
        done = run(f"{install} && node_modules/.bin/assentd", project, NODE_OPTIONS=ON_MACOS)
        assert "use assent's container image" in done.stderr, done
    shutil.rmtree(project)


def main(version):
    require("npm")
    with tempfile.TemporaryDirectory(prefix="assent-npm-") as folder:
        dist = pack_server(Path(folder), version)
        for page in "operate/install.md", "build/testing.md":
            check_page(page, Path(folder), dist)


if __name__ == "__main__":
    main(*sys.argv[1:])
