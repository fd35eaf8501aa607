"""An order has a saga step in FastAPI, a TCC step in Django and an XA branch.  A service is killed after each of its
statements and requests, in the step or in the callback, and another instance serves the next call.

With ASSENT_KILL_EACH=1 every point is tried, and the leader is killed too; otherwise every fourth.
"""
import contextlib
import itertools
import json
import os
import secrets
import signal
import socket
import subprocess
import sys

import httpx
import pytest
import servers
from conftest import register
from processes import until
from test_propagation import KEY, create_http

import assent

IS_COMPLETE = bool(os.environ.get("ASSENT_KILL_EACH"))
POINTS_MAX = 40


@contextlib.contextmanager
def start_service(framework, plan, environment):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url, program = f"http://127.0.0.1:{listener.getsockname()[1]}", os.path.join(os.path.dirname(__file__), "step_service.py")
        command = [sys.executable, program, framework, json.dumps(plan | {"listener": listener.fileno()})]
        with subprocess.Popen(command, env=environment | {"ASSENT_SERVICE_URL": url}, pass_fds=[listener.fileno()],
                              start_new_session=True) as service, create_http(url, headers={"Connection": "close"}) as http:
            try:
                yield http
            finally:
                os.killpg(service.pid, signal.SIGKILL)


@pytest.fixture(scope="module")
def chain(cluster, postgresql, mariadb, tmp_path_factory):
    plan = {"postgresql": postgresql.port, "mariadb": mariadb.url, "folder": str(folder := tmp_path_factory.mktemp("kills"))}
    environment = os.environ | {"ASSENT_ENDPOINTS": ",".join(cluster.urls), "ASSENT_CA_FILE": str(cluster.ca),
                                "ASSENT_TOKEN": cluster.token, "ASSENT_PROPAGATION_KEY": KEY}
    with cluster.connect() as client, start_service("fastapi", plan, environment) as stock, \
            start_service("django", plan, environment) as bank:
        register(client, postgresql)
        yield client, stock, bank, folder


@pytest.mark.parametrize("framework, phase, commits", [
    ("fastapi", "try", True), ("fastapi", "callback", False),
    ("django", "try", True), ("django", "callback", False), ("django", "callback", True)])
def test_money_and_stock_are_conserved(cluster, chain, postgresql, mariadb, framework, phase, commits):
    client, stock, bank, folder = chain
    for point in itertools.islice(itertools.count(1) if IS_COMPLETE else itertools.count(3, 4), POINTS_MAX):
        account = f"{secrets.token_hex(4)}-{framework}-{phase}-{point}"
        mariadb.run("insert into account values (%s, 100)", [account])
        postgresql.run("insert into account values (%s, 100), (%s, 0), (%s, 0)", [account, account + "+", account + "x"])
        with contextlib.suppress(KeyError, httpx.TransportError, assent.Error), \
                contextlib.closing(postgresql.connect()) as orders, client.transaction(wait=0, timeout_ms=600_000) as tx:
            tx.join("postgresql", orders)
            servers.execute(orders, "update account set balance = 1 where id = %s", [account + "x"])
            for http in stock, bank:
                http.post("/", params={"account": account})
                if IS_COMPLETE and point % 5 == (http is bank):
                    cluster.kill_leader()
                    cluster.start()
            if not commits:
                raise KeyError
        state, is_killed = client.state(tx.xid, wait=120), (folder / account).exists()
        is_committed = commits and not (is_killed and phase == "try")
        found = [mariadb.balance(account), *(postgresql.balance(account + suffix) for suffix in ("", "+", "x"))]
        expected = ("COMMITTED", "", [99, 75, 25, 1]) if is_committed else ("ROLLED_BACK", "", [100, 100, 0, 0])
        assert (state.status, state.outcome, found) == expected, account
        if not is_killed:
            break
    assert 4 < point < POINTS_MAX  # a confirm has the fewest: two statements of the guard, the work and the release
    until(lambda: not postgresql.list_prepared(), "no branch is prepared")
