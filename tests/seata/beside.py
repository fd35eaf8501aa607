#!/usr/bin/env python3
"""seata.py --figures measures a cluster beside a server that the user has started; here that is a node of assent.

    beside.py BUILD CACHE"""
import os
import re
import subprocess
import sys

from seata import CLIENT, HERE, Cluster, fetch
from isolation import isolate_network


def main(build, cache):
    fetch(cache, CLIENT)
    isolate_network()
    with Cluster(build, 1) as peer:
        address = peer.list_addresses()[0]
        done = subprocess.run([sys.executable, f"{HERE}/seata.py", build, cache, "--figures", "1", "--seconds", "1",
                               "--beside", f"{address},{peer.nodes[0].process.pid}"],
                              stdout=subprocess.PIPE, text=True, check=False)
    print(done.stdout)
    if done.returncode == 0:
        figure = (r": [1-9]\d*/s, p50 [\d.]+ ms, p99 [\d.]+ ms; "
                  r"processor time for 1,000: servers \d\.\d*[1-9]\d* s, client [\d.]+ s\n")
        assert re.fullmatch(f"assent, nodes: 1{figure}Seata at {address}{figure}times as many, run by run:( [\\d.]+){{3}}\n",
                            done.stdout)
    sys.exit(done.returncode)


if __name__ == "__main__":
    main(os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]))
