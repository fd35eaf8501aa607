"""Steps in three frameworks: Spring (XA branch) calls Django (TCC step), FastAPI (saga step) and Spring again (saga step).

As in chain.py, one transfer is stopped before and after each request.  Then a service is killed and replaced, or the leader
is killed."""
import sys

from chain.chain import COMMITTED, NAMES, UNCHANGED, Chain, Transfer, send, stop_transfer
from processes import until
from servers import Servers

# The cluster waits this long for a dead first service.
TIMEOUT_S = 30


class StepChain(Chain):
    def build_command(self, name: str) -> list[str]:
        if name != "first":
            return self.build_python_command(name, f"steps_{name}")
        command = [word.replace("assent.chain.Bank", "assent.orders.Orders") for word in self.build_spring_command(name)]
        return [word for word in command if "propagation.join" not in word] + ["--assent.propagation.join=true"]

    def describe_service(self, name: str) -> dict[str, str]:
        return {"ASSENT_SERVICE_URL": f"http://127.0.0.1:{self.ports[name]}"}

    def run(self, transfer: Transfer, timeout: int = 600) -> str | None:  # type: ignore[override]
        response = send(self.ports["first"], f"/transfer?id={transfer.id}&timeout={timeout}")
        return response and response[2].decode()

    def kill_leader(self) -> None:
        cluster = self.servers.cluster
        leader = cluster.find_leader()
        self.ports["api"] = next(node for node in cluster.nodes if node is not leader).ports["http"]
        leader.kill()


def check_victim(chain: StepChain, victim: str, points: list[str]) -> None:
    transfers, futures = zip(*(stop_transfer(chain, point, TIMEOUT_S if victim == "first" else 600) for point in points))
    if victim == "leader":
        chain.kill_leader()
    else:
        chain.kill(victim)
    chain.release()
    if victim != "leader":
        chain.start(victim)
    outcomes = [future.result() for future in futures]
    chain.await_end()
    changes = chain.read_changes(*transfers)
    for point, change, outcome in zip(points, changes, outcomes):
        allowed = (COMMITTED, UNCHANGED) if outcome is None else (COMMITTED,) if outcome == "committed" else (UNCHANGED,)
        assert change in allowed, (victim, point, change, outcome)
    assert COMMITTED in changes and (victim == "leader" or UNCHANGED in changes), (victim, changes)
    assert not chain.list_transactions("outcome=HEURISTIC,UNVERIFIED")
    print(f"killed {victim} at each point: {changes.count(COMMITTED)} transfers committed, "
          f"{changes.count(UNCHANGED)} rolled back", flush=True)


def run_step_chain(servers: Servers, java: list[str], environment: dict[str, str]) -> None:
    with StepChain(servers, java, environment) as chain:
        try:
            chain.start(*NAMES)
            sample = chain.create_transfer()
            outcome = chain.run(sample)
            assert outcome == "committed", outcome
            until(lambda: chain.read_changes(sample) == [COMMITTED], "the first transfer is visible")
            points = sample.steps[:sample.steps.index("after first commit again") + 1]  # the first is a nested vote
            print(f"{len(points)} points: {', '.join(points)}", flush=True)
            for victim in "middle", "last", "first", "leader":
                check_victim(chain, victim, points)
        except BaseException:
            for log in servers.folder.glob("*.log"):
                print(f"--- {log.stem}", *log.read_text(errors="replace").splitlines()[-25:], sep="\n", file=sys.stderr)
            raise
