"""For run.py: one write through the Python client for each line of the input."""
import sys

import assent

with assent.Client(sys.argv[1]) as client:
    for _ in sys.stdin:
        client.lamport("python")
        print("ok", flush=True)
