#!/usr/bin/env python3
"""`assentctl snapshot take` waits for a snapshot that outlasts its request.  A mock stands in for a large state.

    slow_snapshot.py BUILD"""
import json
import subprocess
import sys

from node import PATIENCE_S, Participant

requests = []


def respond(status, body):
    return status, json.dumps({"code": status, **body}).encode(), {"X-Assent-Index": 41 + len(requests)}


def act_as_leader(call):
    if call.method == "GET":
        return respond(200, {"data": {}})
    requests.append(json.loads(call.body))
    if len(requests) < 3:
        return respond(504, {"error": "TIMEOUT", "message": "the request timed out"})
    return respond(200, {"data": {"index": 42}})


def main():
    with Participant(act_as_leader) as server:
        done = subprocess.run([f"{sys.argv[1]}/client/ctl/assentctl", "--endpoints", server.address, "--json",
                               "snapshot", "take", "--by", "ann", "--reason", "升级"],
                              capture_output=True, check=False, timeout=PATIENCE_S)
    assert done.returncode == 0 and json.loads(done.stdout) == {"index": 42}, done
    first = {"by": "ann", "reason": "升级"}
    assert requests == [first, {**first, "atLeast": 41}, {**first, "atLeast": 41}], requests


if __name__ == "__main__":
    main()
