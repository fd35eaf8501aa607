#!/usr/bin/env python3
"""Prints the rows of a program whose arguments are a coordinator and a variation.  usage: rows.py PEER COMMAND..."""
import json
import sys
from typing import Any


def list_rows(peer: str, program: list[str]) -> dict[str, Any]:
    """`peer` is the name of DBOS with its version."""
    def describe(way: str) -> dict[str, dict[str, Any]]:
        services = [[*program, way, "serve", str(step)] for step in range(2)]
        return {"": {"command": [*program, way, "order"]},
                ", 32 at once": {"command": [*program, way, "order"], "threads": 32},
                ", steps with results": {"command": [*program, way, "results"]},
                ", steps in two services": {"command": [*program, way, "services"], "services": services}}

    rows = {"assent": describe("assent"), peer: describe("dbos")}
    return {"no coordinator": {"command": [*program, "plain", "order"]},
            **{name + variation: rows[name][variation] for variation in rows[peer] for name in rows}}


if __name__ == "__main__":
    print(json.dumps(list_rows(sys.argv[1], sys.argv[2:])))
