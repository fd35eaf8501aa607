"""What the first release stored opens, whole.

    python3 data.py BUILD

Three nodes of today start on what three nodes of the first release left: after kill -9, after a clean stop, and
restored from a back-up.  1e1f2d0/check then compares every answer with what it was.  Addresses stand in the data,
so this runs in a network of its own; where there is none to have, the exit status is 77, which ctest shows as
skipped."""
import json
import lzma
import os
import struct
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from isolation import isolate_network  # noqa: E402

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "1e1f2d0")
MEMBERS = "1=127.0.0.1:28921,2=127.0.0.1:28922,3=127.0.0.1:28923"
PATIENCE_S = 60


def ready(port):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/readyz", timeout=2) as r:
            return r.status == 200
    except OSError:
        return False


def clock_of_that_day(build, folder):
    """What makes nodes run on the clock of the day when the data was stored: limits that it holds run on."""
    with open(f"{HERE}/made.json", encoding="utf-8") as file:
        made = json.load(file)["time"]
    with open(f"{folder}/clock", "wb") as file:
        file.write(struct.pack("q", int((made + 2 - time.time()) * 1000)))
    return {**os.environ, "LD_PRELOAD": os.path.join(build, "tests/cluster/libclock_shift.so"),
            "CLOCK_SHIFT_FILE": f"{folder}/clock",
            "ASAN_OPTIONS": "verify_asan_link_order=0"}


def serve(program, folder):
    nodes = []
    env = clock_of_that_day(sys.argv[1], folder)
    for i in range(1, 4):
        with open(f"{folder}/{i}.log", "w", encoding="utf-8") as log:
            nodes.append(subprocess.Popen(
                [program, "--id", str(i), "--name", f"node-{i}", "--data", f"{folder}/{i}", "--cluster", MEMBERS,
                 "--cluster-name", "museum", "--http", f"127.0.0.1:{28930 + i}", "--rpc", f"127.0.0.1:{28940 + i}",
                 "--insecure"], stdout=log, stderr=log, env=env))
    end = time.monotonic() + PATIENCE_S
    while not all(ready(28930 + i) for i in range(1, 4)):
        assert time.monotonic() < end, f"the nodes are not ready after {PATIENCE_S} s"
        time.sleep(0.1)
    return nodes


def lay_out(program, form, folder):
    if form != "backup":
        subprocess.run(["tar", "-C", folder, "-xJf", f"{HERE}/{form}.tar.xz"], check=True)
        return
    with lzma.open(f"{HERE}/backup.snap.xz") as packed, open(f"{folder}/backup", "wb") as file:
        file.write(packed.read())
    for i in range(1, 4):
        subprocess.run([program, "restore", f"{folder}/backup", "--id", str(i), "--data", f"{folder}/{i}", "--cluster",
                        MEMBERS, "--cluster-name", "museum"], check=True, stdout=subprocess.DEVNULL)


def main():
    isolate_network()
    program = os.path.join(sys.argv[1], "node", "assentd")
    bad = 0
    for form in ("killed", "stopped", "backup"):
        with tempfile.TemporaryDirectory(prefix="assent-data-") as folder:
            lay_out(program, form, folder)
            running = [subprocess.Popen([sys.executable, f"{HERE}/participant", "28990"], stderr=subprocess.DEVNULL)]
            try:
                running += serve(program, folder)
                check = subprocess.run([sys.executable, f"{HERE}/check", "28931,28932,28933", "28941,28942,28943"],
                                       capture_output=True, text=True, check=False)
                print(f"{form}: {check.stdout}{check.stderr}")
                bad += check.returncode != 0
                for node in running[1:]:
                    assert node.poll() is None, f"a node died with {node.returncode}"
            except AssertionError:
                for i in range(1, 4):
                    with open(f"{folder}/{i}.log", encoding="utf-8") as log:
                        print(f"--- node {i}\n" + "".join(log.readlines()[-8:]))
                raise
            finally:
                for process in running:
                    process.kill()
                    process.wait()
    sys.exit(bad != 0)


if __name__ == "__main__":
    main()
