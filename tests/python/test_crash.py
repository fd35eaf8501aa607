"""The application is killed after each statement and request, and is never restarted.

The leader is killed once, when all applications have died.  With ASSENT_KILL_EACH=1 it is killed after each of them,
which takes minutes.
"""
import hashlib
import json
import os
import secrets
import subprocess
import sys

import pytest
from conftest import enrol, register
from processes import until

NAMESPACE = "a-namespace-too-long-for-a-prepared-id"


@pytest.fixture(scope="module")
def environment(cluster, postgresql, mariadb):
    """The applications have only the role `client`, and only in their namespace."""
    token = secrets.token_hex(16)
    with cluster.connect() as admin:
        register(admin, postgresql, mariadb)
        for database in postgresql, mariadb:
            until(lambda: enrol(admin, database), "the table is enrolled for AT")
            # An application verifies an identified database, so its steps would change if that happened meanwhile.
            admin.request("POST", f"resource/{database.name}/test", {})
            until(lambda: admin.request("GET", f"resource/{database.name}/kind")["identity"], "the database is identified")
        admin.request("PUT", "identities/bank", {"grants": [{"namespace": NAMESPACE, "role": "client"}],
                                                 "tokenHash": hashlib.sha256(token.encode()).hexdigest()})
    for node in cluster.urls:
        with cluster.connect(nodes=node) as admin:
            admin.request("GET", "identities/bank")  # a linearizable read: the node now knows the token
    return os.environ | {"ASSENT_ENDPOINTS": ",".join(cluster.urls), "ASSENT_CA_FILE": str(cluster.ca),
                         "ASSENT_TOKEN": token, "ASSENT_NAMESPACE": NAMESPACE}


@pytest.mark.parametrize("mode", ["XA", "AT"])
@pytest.mark.parametrize("kill_leader", [False, True])
def test_money_is_conserved(cluster, postgresql, mariadb, environment, mode, kill_leader):
    def run(runs):
        for database in postgresql, mariadb:
            database.run("insert into account values " + ", ".join(f"('{one['xid']}', 100)" for one in runs))
        plan = {"mode": mode, "postgresql": postgresql.dsn, "mariadb": mariadb.port, "runs": runs}
        program = os.path.join(os.path.dirname(__file__), "crash.py")
        return subprocess.run([sys.executable, program, json.dumps(plan)], env=environment, stdout=subprocess.PIPE,
                              timeout=300, check=True).stdout

    prefix = secrets.token_hex(4)
    steps = json.loads(run([{"xid": prefix, "last": 0, "timeout_ms": 120_000}]))
    decision = steps.index("transaction/commit") + 1
    assert decision > 12
    runs = [{"xid": f"{prefix}-{last}", "last": last, "timeout_ms": 120_000 if last >= decision else 2000}
            for last in range(1, len(steps) + 1)]
    for batch in [[one] for one in runs] if os.environ.get("ASSENT_KILL_EACH") else [runs]:
        assert run(batch) == b""
        if kill_leader:
            cluster.kill_leader()
            cluster.start()

    with cluster.connect(namespace=NAMESPACE) as client:
        for one in runs:
            state = client.state(one["xid"], wait=120)
            expected = ("COMMITTED", "", 75, 125) if one["last"] >= decision else ("ROLLED_BACK", "", 100, 100)
            found = (state.status, state.outcome, postgresql.balance(one["xid"]), mariadb.balance(one["xid"]))
            assert found == expected, f"killed after: {steps[one['last'] - 1]}"
    for database in postgresql, mariadb:
        until(lambda: not database.list_prepared(), f"{database.name} has no prepared branch")
        database.run(f"update account set balance = balance + 1 where id like '{prefix}-%'")  # and holds no row
