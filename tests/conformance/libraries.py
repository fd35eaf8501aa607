#!/usr/bin/env python3
"""Runs the tests that call the Go and TypeScript libraries directly, with one node and database servers.

    libraries.py BUILD [LANGUAGE]"""
import json
import os
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
SOURCES = HERE.parents[1]
sys.path.append(str(HERE.parent / "lib"))
from databases import MySql, Postgres  # noqa: E402
from nodes import Cluster  # noqa: E402

build, languages = Path(sys.argv[1]).resolve(), sys.argv[2:] or ["go", "typescript"]
with Postgres() as server, Cluster(build) as cluster:
    cluster.call("PUT", "/resource/shop", server.resource)
    server.execute("create table stock (item text primary key, books int)")
    os.environ |= {"PGHOST": "127.0.0.1", "PGPORT": str(server.port), "PGUSER": server.user, "PGDATABASE": server.database,
                   "NODE_ADDRESS": f"127.0.0.1:{cluster.nodes[0].ports['http']}",
                   "SPECIFICATION": str(SOURCES / "spec/core-protocol.md")}
    if "go" in languages:
        server.execute("create database go_fixture")
        with MySql() as mariadb:
            url = f"postgres://{server.user}@{server.address}/go_fixture"
            fixture = {"ASSENTD": str(build / "node/assentd"), "DATABASE_URL": url, "FIXTURE_POSTGRESQL": url,
                       "FIXTURE_MARIADB": f"{mariadb.user}@tcp({mariadb.address})/{mariadb.database}"}
            for folder in SOURCES / "client/go", HERE / "go", SOURCES / "tests/projects/go":
                subprocess.run(["go", "test", "-race", "-count=1", "-vet=off", "-timeout=15m", "./..."], cwd=folder,
                               env=os.environ | fixture, check=True)
    if "typescript" in languages:
        with MySql() as mariadb:
            cluster.call("PUT", "/resource/shop-mariadb", mariadb.resource)
            login = json.dumps({"port": mariadb.port, "user": mariadb.user, "database": mariadb.database})
            subprocess.run([HERE / "typescript/test", build], env=os.environ | {"MARIADB_LOGIN": login}, check=True)
