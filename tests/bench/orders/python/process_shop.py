"""The Python rows of ../process_costs.py, which describes their variations.

    process_shop.py                                  prints its command
    process_shop.py COORDINATOR VARIATION POSITIONS  is a row
"""
import contextlib
import dataclasses
import json
import sys
import threading
import time
import uuid

from shop import (
    CHARGE,
    INSERT,
    RESERVE,
    create_app,
    create_dbos_source,
    create_sessions,
    declare_step,
    execute,
    format_program,
    open_dbos,
    serve_in_background,
    serve_row,
)

PATIENCE_S, DAY_S = 600, 86400
SETTLING_S = 0.03  # for a function that has reached its wait to record that


@dataclasses.dataclass
class Progress:
    """Tells a process's starter how far the function has come."""

    waits: threading.Event = dataclasses.field(default_factory=threading.Event)
    resumed: float = 0


PROGRESS = {}  # by id


def report_wait(id):
    if progress := PROGRESS.get(id):
        progress.waits.set()


def report_resumption(id):
    if progress := PROGRESS.get(id):
        progress.resumed = time.monotonic()


@contextlib.contextmanager
def start_waiting(start, item):
    """Yields the id and the result of `start` when the new process has reached its wait."""
    progress = PROGRESS[id := uuid.uuid4().hex] = Progress()
    started = start(id, item)
    assert progress.waits.wait(PATIENCE_S), f"the process {id} does not reach its wait"
    yield id, started
    del PROGRESS[id]


def time_signal(item, start, signal, await_end):
    """Returns the time from the signal to the first statement of the next transaction."""
    with start_waiting(start, item) as (id, started):
        time.sleep(SETTLING_S)
        sent = time.monotonic()
        signal(id)
        await_end(id, started)
        return PROGRESS[id].resumed - sent


def open_assent_process(variation, positions):
    import assent

    steps, paid = assent.Steps(create_sessions()), assent.Signal("paid", int)

    def change(session, id: str, sql: str, item: int) -> None:
        report_resumption(id)
        execute(session, sql, item)

    @assent.process(steps, assent.Client(), signals=[paid])
    def order(run, item: int) -> None:
        if variation in ("signal", "waiting"):
            report_wait(run.xid)
            run.wait(paid, DAY_S)
        for _ in range(positions if variation == "sleeps" else 0):
            run.sleep(0.001)
        for sql in {"three": [RESERVE, CHARGE, INSERT], "calls": [INSERT] * positions, "sleeps": []}.get(variation, [INSERT]):
            run.call(change, run.xid, sql, item)

    @assent.process(steps, assent.Client())
    def order_in_steps(run, item: int) -> None:
        for step in one_steps:
            run.call(step, item, [])

    if variation == "steps":
        order = order_in_steps
        one_steps = [declare_step(steps, f"step{number}", sql) for number, sql in enumerate((RESERVE, CHARGE, INSERT))]

    def await_end(id, _):
        assert (state := order.status(id, wait=PATIENCE_S)).status == "COMMITTED", state

    def place_order(item):
        await_end(id := uuid.uuid4().hex, order.start(id, item))

    def leave_waiting(item):
        with start_waiting(order.start, item):
            pass

    serve_in_background(create_app(steps))
    if variation == "signal":
        return lambda item: time_signal(item, order.start, lambda id: order.signal(id, paid, 1), await_end)
    return leave_waiting if variation == "waiting" else place_order


def open_dbos_process(variation, _):
    from dbos import DBOS, SetWorkflowID

    if variation in ("three", "steps"):
        return open_dbos()
    source = create_dbos_source()

    @source.transaction(isolation_level="READ COMMITTED")
    def change(item):
        report_resumption(DBOS.workflow_id)
        execute(source.sql_session(), INSERT, item)

    @DBOS.workflow()
    def order(item):
        report_wait(DBOS.workflow_id)
        DBOS.recv("paid", DAY_S)
        change(item)

    def start(id, item):
        with SetWorkflowID(id):
            return DBOS.start_workflow(order, item)

    DBOS.launch()
    return lambda item: time_signal(item, start, lambda id: DBOS.send(id, 1, "paid"), lambda _, handle: handle.get_result())


if __name__ == "__main__":
    if len(sys.argv) == 1:
        print(json.dumps(format_program(__file__)))
    else:
        serve_row({"assent": open_assent_process, "dbos": open_dbos_process}[sys.argv[1]](sys.argv[2], int(sys.argv[3])))
