#!/usr/bin/env python3
"""Moves a namespace with many finished sagas while clients submit new ones at a constant rate.

Prints how long the copy takes, for how long neither cluster accepts new work, and the command's memory."""
import argparse
import http.client
import json
import re
import subprocess
import sys
import threading
import time
import uuid
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "lib"))
from nodes import Cluster  # noqa: E402
from processes import until  # noqa: E402

CLIENTS = 16


def submit_sagas(addresses, bank, interval_s, stopping, accepted):
    """Changes to the target when the source says so.  Late requests are made up for, so the rate holds on average."""
    links = [http.client.HTTPConnection(address) for address in addresses]
    side, due = 0, time.monotonic()
    while not stopping.wait(max(0.0, due - time.monotonic())):
        call = {"actionUrl": f"http://{bank}/action"} if len(accepted) % 10 == 0 else {}  # the bank syncs each booking
        saga = {"xid": uuid.uuid4().hex, "steps": [{**call, "payload": {"account": "alice", "amount": 1}}]}
        started = time.monotonic()
        links[side].request("POST", "/api/v1/transaction/saga", json.dumps(saga), {"Idempotency-Key": saga["xid"]})
        response = links[side].getresponse()
        text = response.read()
        assert response.status in (200, 410, 503), text
        if response.status == 200:
            accepted.append((time.monotonic(), time.monotonic() - started, side))
            due += interval_s
        elif response.status == 410:
            side = 1
        else:
            stopping.wait(0.01)


def read_memory_mb(process):
    found = re.search(r"VmRSS:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text(encoding="ascii"))
    return int(found.group(1)) / 1024 if found else None


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--transactions", type=int, default=1000000)
    parser.add_argument("--rate", type=int, default=500)
    parser.add_argument("--nodes", type=int, default=3)
    options = parser.parse_args()
    with Cluster(options.build, options.nodes) as old, Cluster(options.build, options.nodes) as new:
        subprocess.run([f"{old.build}/tests/bench/assent-bench", "txn", "--op", "saga", "--duration", "86400", "--transactions",
                        str(options.transactions), "--endpoints", ",".join(old.list_addresses())], check=True)
        stopping, accepted, memory = threading.Event(), [], []
        arguments = ([old.find_leader().address, new.find_leader().address], old.start_bank("alice=0")[1],
                     CLIENTS / options.rate, stopping, accepted)
        clients = [threading.Thread(target=submit_sagas, args=arguments, daemon=True) for _ in range(CLIENTS)]
        for client in clients:
            client.start()
        started = time.monotonic()
        with subprocess.Popen([f"{old.build}/client/ctl/assentctl", "--endpoints", ",".join(old.list_addresses()), "namespace",
                               "move", "", "--to", ",".join(new.list_addresses())]) as command:
            while command.poll() is None:
                memory.append(read_memory_mb(command))
                time.sleep(0.5)
        took_s = time.monotonic() - started
        assert command.returncode == 0
        until(lambda: sum(side for _, _, side in accepted) > options.rate, "the target accepts")
        stopping.set()
        for client in clients:
            client.join()
        before = [row for row in accepted if row[2] == 0]
        gap_s = min(row[0] for row in accepted if row[2] == 1) - max(row[0] for row in before)
        latencies, memory = sorted(row[1] for row in before), [mb for mb in memory if mb]
        total = new.call("GET", "/namespace")["total"]
        assert total >= options.transactions + len(accepted)
        print(f"{total} transactions moved in {took_s:.0f} s, beside {len(before) / took_s:.0f} new ones a second "
              f"with a p99 of {latencies[len(latencies) * 99 // 100] * 1000:.0f} ms\n"
              f"no new work was accepted for {gap_s * 1000:.0f} ms\n"
              f"the command's memory: {max(memory[:len(memory) // 10 + 2]):.1f} MB in the first tenth, "
              f"{max(memory):.1f} MB at most")


if __name__ == "__main__":
    main()
