#!/usr/bin/env python3
"""Types the commands of pages as a reader would, in one shell, and compares what comes with what they print.

    commands.py SOURCES BUILD PAGE...       PAGE#ANCHOR stands for one section, and PAGE#@LABEL for one language

Commands are the blocks marked `sh`.  A block marked `text` after one of them shows what comes: its lines must appear
in this order without others between them, except where it says `...`, which stands for anything.  Numbers of
processes, nodes, terms and ports may differ, and so may the time in front of a line.  The last command of each block
must succeed.

The reader's folder is a temporary one with links to the sources, in which build/release is BUILD.  `make` builds
nothing, and gets a free PORT; the same ports replace those of the pages.

Exit: 0 all is as the pages say, 1 something is not, 2 wrong arguments.
"""
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from typing import Dict, List, NamedTuple

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from nodes import ELECTION_MS  # noqa: E402
from pages import read_page  # noqa: E402
from processes import free_ports  # noqa: E402

SECONDS = 240
NODES = 3
PORTS_APART = 10  # of HTTP, native protocol and peers, with PORT=
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.DOTALL | re.MULTILINE)
ADDRESS = re.compile(r"(127\.0\.0\.1:|--port )(\d+)")
CLOCK = re.compile(r"^\s*\d+\.\d{3} s\s+")
# What bash itself says of a job that was killed.
JOB = re.compile(r": line \d+:\s+\d+ (Terminated|Killed)")


class Block(NamedTuple):
    """Commands, and what the page says they print (empty: nothing is said)."""

    where: str
    commands: str
    shown: str


def blocks_of(page: str, name: str) -> List[Block]:
    text = read_page(page)
    found: List[Block] = []
    for block in BLOCK.finditer(text):
        line = text.count("\n", 0, block.start()) + 1
        if block.group(1) == "sh":
            found.append(Block(f"{name}:{line}", block.group(2), ""))
        elif block.group(1) == "text" and found:
            found[-1] = found[-1]._replace(shown=block.group(2))
    return found


def pattern(line: str) -> "re.Pattern[str]":
    """What a line of a page stands for."""
    text = ".*".join(re.escape(part) for part in line.split("..."))
    text = re.sub(r"(node|pid|term)(\\[ -])\d+", r"\1\2\\d+", text)
    return re.compile(re.sub(r"(127\\\.0\\\.0\\\.1:)\d+", r"\1\\d+", text))


def differs(shown: str, came: List[str]) -> str:
    """The first line of the page that did not come; empty: all did."""
    at, anywhere = 0, True
    for line in shown.splitlines():
        if line == "...":
            anywhere = True
            continue
        last = len(came) if anywhere else min(at + 1, len(came))
        at = next((i + 1 for i in range(at, last) if pattern(line).fullmatch(came[i])), 0)
        if at == 0:
            return line
        anywhere = False
    return ""


def furnish(folder: str, sources: str, build: str) -> None:
    for name in os.listdir(sources):
        if name not in ("build", ".local", ".git"):
            os.symlink(os.path.join(sources, name), os.path.join(folder, name))
    os.mkdir(os.path.join(folder, "build"))
    os.symlink(build, os.path.join(folder, "build", "release"))


def script_of(folder: str, blocks: List[Block], ports: Dict[str, int], port: int) -> str:
    """Writes each block into a file of its own, and returns what runs them in one shell."""
    lines = [f'make() {{ command make --no-print-directory -o programs PORT={port} "$@"; }}']
    for i, block in enumerate(blocks):
        commands = ADDRESS.sub(lambda m: f"{m.group(1)}{ports.get(m.group(2), int(m.group(2)))}", block.commands)
        with open(os.path.join(folder, f"block-{i}"), "w", encoding="utf-8") as file:
            file.write(commands)
        lines.append(f'. "{folder}/block-{i}" </dev/null >"{folder}/came-{i}" 2>&1; echo "$?" >"{folder}/status-{i}"')
    return "\n".join(lines)


def read(path: str) -> str:
    if not os.path.exists(path):
        return ""
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read()


def judge(folder: str, blocks: List[Block]) -> int:
    wrong = 0
    for i, block in enumerate(blocks):
        came = read(os.path.join(folder, f"came-{i}"))
        status = read(os.path.join(folder, f"status-{i}")).strip()
        lines = [CLOCK.sub("", line) for line in came.splitlines() if JOB.search(line) is None]
        line = differs(block.shown, lines)
        if status == "0" and not line:
            continue
        wrong += 1
        why = f"the last command ended with {status}" if status else "not finished in time"
        print(f"{block.where}: {why if status != '0' else 'this line did not come: ' + line}")
        print("".join(f"    {text}\n" for text in came.splitlines()))
    print(f"{len(blocks)} blocks of commands, {wrong} wrong")
    return 1 if wrong else 0


def run(folder: str, blocks: List[Block]) -> int:
    port = free_ports(4 * PORTS_APART)[0]  # those of the nodes, and of banks
    ports = {str(8080 + i): port + i for i in range(NODES)}
    ports.update({str(7080 + i): port + PORTS_APART + i for i in range(NODES)})
    ports.update({str(9001 + i): port + 3 * PORTS_APART + i for i in range(3)})
    endpoints = ",".join(f"127.0.0.1:{port + i}" for i in range(NODES))
    script = script_of(folder, blocks, ports, port)
    # what `make test` sets for the tests is not in a reader's shell
    shell = {k: v for k, v in os.environ.items() if k != "ASSENTD" and not k.startswith("MAKE")}
    reader = subprocess.Popen(["bash", "-c", script], cwd=folder, start_new_session=True,
                              env={**shell, "ASSENT_ENDPOINTS": endpoints, "ASSENT_ELECTION_MS": str(ELECTION_MS)})
    try:
        reader.wait(timeout=SECONDS)
    except subprocess.TimeoutExpired:
        pass
    finally:
        try:
            os.killpg(reader.pid, signal.SIGKILL)  # with the banks it may have left
        except ProcessLookupError:
            pass
        reader.wait()
        subprocess.run(["build/release/client/ctl/assentctl", "local", "down", "--wipe"], cwd=folder, check=False,
                       stdout=subprocess.DEVNULL)
    return judge(folder, blocks)


def main(arguments: List[str]) -> int:
    if len(arguments) < 3:
        print(__doc__, file=sys.stderr)
        return 2
    sources, build = (os.path.abspath(folder) for folder in arguments[:2])
    blocks = [block for page in arguments[2:] for block in blocks_of(os.path.join(sources, page), page)]
    folder = tempfile.mkdtemp(prefix="assent-docs-")
    try:
        furnish(folder, sources, build)
        return run(folder, blocks)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
