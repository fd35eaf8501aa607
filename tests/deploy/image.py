#!/usr/bin/env python3
"""Carries out the steps of a Dockerfile without a Docker engine, in plain Debian roots, and looks at what comes out.

    image.py SOURCES WORK        as root; minutes, because it builds assent

The image lies in WORK/image; WORK/base, the bare system, is kept for the next run.  Debian's minbase stands for
debian:13-slim, and a program of this machine for one that is copied from another image.  In the end the image's program runs as a
cluster of one node, as its user, in a network of its own, until the image's health check succeeds."""
import json
import os
import re
import shlex
import shutil
import string
import subprocess
import sys
import time
from typing import Any, Dict, List

ENV = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND": "noninteractive",
       "HOME": "/root"}
IGNORED = (".git", ".local", "build", "jepsen-runs")  # deploy/Dockerfile.dockerignore
# What Docker mounts, and what apt is told on this machine about its ways and clocks.
ROOT = r"""
mount --bind "$0" "$0" && mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && mount --rbind /sys "$0/sys" &&
cp /etc/resolv.conf /etc/hosts "$0/etc/" && %s cd "$0" && exec chroot --userspec="$USERSPEC" "$0" /usr/bin/env -i "$@"
"""


def sh(*command: str) -> None:
    subprocess.run(command, check=True)


def steps(path: str) -> List[List[str]]:
    with open(path, encoding="utf-8") as file:
        text = re.sub(r"^#.*\n", "", file.read(), flags=re.MULTILINE).replace("\\\n", " ")
    return [line.split(None, 1) for line in text.splitlines() if line.strip()]


class Stage:
    """A root, and what the steps have said about it."""

    def __init__(self, work: str, name: str) -> None:
        self.name = name
        self.work = work
        self.root = f"{work}/{name}"
        self.about: Dict[str, Any] = {"WORKDIR": "/", "USER": "0:0", "ENV": ENV}

    def start(self, command: List[str], mounts: str = "", env: Dict[str, str] = ENV) -> "subprocess.Popen[Any]":
        """Mounts are gone when the command has ended."""
        there = ["sh", "-c", f'cd {self.about["WORKDIR"]} && exec "$@"', "sh", *command]
        return subprocess.Popen(["unshare", "--mount", "--propagation", "private", "sh", "-c", ROOT % mounts, self.root,
                                 *(f"{k}={v}" for k, v in env.items()), *there],
                                env={**os.environ, "USERSPEC": self.about["USER"]})

    def run(self, command: List[str], mounts: str = "") -> None:
        if self.start(command, mounts, self.about["ENV"]).wait() != 0:
            raise SystemExit(f"this failed: {shlex.join(command)}")


def make_base(work: str) -> None:
    if os.path.exists(f"{work}/base/.complete"):
        return
    shutil.rmtree(f"{work}/base", ignore_errors=True)
    sh("debootstrap", "--variant=minbase", "trixie", f"{work}/base", "http://deb.debian.org/debian")
    with open(f"{work}/base/etc/apt/apt.conf.d/90here", "w", encoding="utf-8") as file:
        subprocess.run("apt-config dump | grep -E '^Acquire::(Check|http|https)'", shell=True, stdout=file, check=False)
    with open(f"{work}/base/etc/dpkg/dpkg.cfg.d/docker", "w", encoding="utf-8") as file:  # as in the slim images
        file.write("".join(f"path-exclude /usr/share/{name}/*\n" for name in ("doc", "man", "locale", "info")))
    sh("cp", "-r", "/usr/local/share/ca-certificates", f"{work}/base/usr/local/share/")  # those of this machine's proxy
    with open(f"{work}/base/.complete", "w", encoding="utf-8"):
        pass


def copy(stage: Stage, sources: str, words: List[str]) -> None:
    *names, to = words
    target = os.path.normpath(os.path.join(stage.root + "/", os.path.join(stage.about["WORKDIR"], to).lstrip("/")))
    folder = to.endswith("/") or to == "."
    os.makedirs(target if folder else os.path.dirname(target), exist_ok=True)
    for name in names:
        if name == ".":
            excluded = [f"--exclude=./{x}" for x in IGNORED]
            sh("sh", "-c", 'tar -C "$0" -c "$@" . | tar -C "$TARGET" -x', sources, *excluded)
        else:
            shutil.copy(f"{sources}/{name}", target)


def play(sources: str, work: str) -> Stage:
    stages: Dict[str, Stage] = {}
    stage = Stage(work, "none")
    for word, rest in steps(f"{sources}/deploy/Dockerfile"):
        print(f"== {word} {rest}", flush=True)
        if word == "FROM":
            stage = Stage(work, rest.split(" AS ")[1] if " AS " in rest else "image")
            stages[stage.name] = stage
            shutil.rmtree(stage.root, ignore_errors=True)
            sh("cp", "-a", f"{work}/base", stage.root)
        elif word == "ENV":
            name, value = string.Template(rest).substitute(stage.about["ENV"]).split("=", 1)
            stage.about["ENV"] = {**stage.about["ENV"], name: value}
        elif word == "COPY" and rest.startswith("--from="):
            _, program, to = shlex.split(rest)
            shutil.copy(shutil.which(os.path.basename(program)) or sys.exit(f"{program} is not installed"), stage.root + to)
        elif word == "COPY":
            os.environ["TARGET"] = os.path.join(stage.root, stage.about["WORKDIR"].lstrip("/"))
            copy(stage, sources, shlex.split(rest))
        elif word == "RUN":
            mounts = ""
            bind = re.match(r"--mount=type=bind,from=(\w+),source=(\S+),target=(\S+)\s+(.*)", rest, re.DOTALL)
            if bind:
                rest = bind.group(4)
                there = f'"$0{bind.group(3)}"'
                mounts = f"mkdir -p {there} && mount --bind {stages[bind.group(1)].root}{bind.group(2)} {there} &&"
            stage.run(["sh", "-c", rest], mounts)
        else:
            stage.about[word] = json.loads(rest) if rest.startswith("[") else rest
            if word == "WORKDIR":
                os.makedirs(stage.root + rest, exist_ok=True)
    return stage


def serve(image: Stage) -> None:
    """The program of the image, until its health check is content."""
    node = image.start([*image.about["ENTRYPOINT"], *image.about["CMD"]], env={
        **ENV, "ASSENT_ID": "1", "ASSENT_CLUSTER": "1=localhost:9081", "ASSENT_HOST": "localhost", "ASSENT_INSECURE": "true"})
    check = image.about["HEALTHCHECK"]
    health = json.loads(check[check.index("CMD") + 3:])
    try:
        tries = 0
        while image.start(health).wait() != 0:
            tries += 1
            assert tries < 100 and node.poll() is None, "the health check fails"
            time.sleep(0.1)
    finally:
        node.terminate()
        assert node.wait() == 0, "the node did not stop as asked"


def main(sources: str, work: str) -> int:
    if "ALONE" in os.environ:  # a network of its own
        sh("ip", "link", "set", "lo", "up")
        image = Stage(work, "image")
        with open(f"{work}/image.json", encoding="utf-8") as file:
            image.about = json.load(file)
        serve(image)
        print("the image serves, and its health check says so")
        return 0
    work = os.path.abspath(work)
    os.makedirs(work, exist_ok=True)
    make_base(work)
    image = play(os.path.abspath(sources), work)
    with open(f"{work}/image.json", "w", encoding="utf-8") as file:
        json.dump(image.about, file, indent=2)
    sh("du", "-shx", f"{work}/base", image.root)
    return subprocess.run(["unshare", "--net", sys.executable, __file__, sources, work],
                          env={**os.environ, "ALONE": "1"}, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
