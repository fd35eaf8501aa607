"""Browser tests of processes, and of what assentctl says about the same ones; browser.py runs them."""
import json
from typing import Any

from operations import WHY, await_applied, use_each_language
from pages import sign_dialog
from participant import Call, Participant
from reports import HOUR_MS, KEY, apply_dialog, expect_rows, open_action
from stories import read_story
from world import World

NAMESPACE = "trips"


class Trips(Participant):
    """Runs `trip`: it calls `book`, waits for `paid`, and then sleeps, or fails if the signal's value is false.

    While `is_changed`, it stops instead."""

    def __init__(self, w: World, namespace: str = NAMESPACE) -> None:
        self.w, self.namespace, self.is_changed = w, namespace, False
        super().__init__(self.take_call)

    def post(self, path: str, **fields: Any) -> Any:
        return self.w.cluster.call("POST", path, fields, self.namespace)

    def start(self, xid: str) -> None:
        self.post("/process/start", xid=xid, name="trip", url=f"{self.url}/assent/steps/assent-process", signingKey=KEY,
                  input={"to": "上海"}, hasUndo=xid == "trip-8", signals=[{"name": "paid", "hasUndo": True}])

    def take_call(self, call: Call) -> tuple[int, bytes, dict[str, str]]:
        if call.headers["Assent-Op"] == "callback":
            self.run(call.headers["Assent-Xid"], call.headers["Assent-Incarnation"], json.loads(call.body)["journal"])
        return 200, b'{"step":"done"}', {"Assent-Work": "undone"}

    def run(self, xid: str, incarnation: str, journal: list[Any]) -> None:
        def advance(position: int, **fields: Any) -> Any:
            return self.post("/process/advance", xid=xid, incarnation=incarnation, position=position, **fields)

        if self.is_changed:
            advance(len(journal), stop={"message": "position 0: expected the call book"})
        elif not journal:
            own = {"xid": f"{xid}-book", "branch": "caller-1"}
            advance(0, call={**own, "name": "book", "queryUrl": f"{self.url}/query", "signingKey": KEY, "payload": {}})
            self.post("/transaction/step", xid=own["xid"], branch="b1", step="reserveSeat", cancelUrl=f"{self.url}/release",
                      signingKey=KEY)
            advance(1, committed={**own, "result": "14C"}, wait={"name": "paid", "hasUndo": True, "timeoutMs": HOUR_MS})
        elif len(journal) == 2 and journal[1]["value"] is False:
            advance(2, end={"failure": "the payment was reversed"})
        elif len(journal) == 2:
            advance(2, wait={"timeoutMs": HOUR_MS})


def run_ctl(w: World, *arguments: str) -> str:
    return str(w.cluster.ctl("--namespace", NAMESPACE, *arguments, check=True).stdout)


def a_process_is_found_retried_signalled_and_cancelled(w: World) -> None:
    with Trips(w) as trips:
        trips.is_changed = True
        trips.start("trip-7")
        trips.post("/transaction/workflow/prepare", xid="plain")
        w.open(f"#/transactions?namespace={NAMESPACE}")
        w.select("mode", "PROCESS")
        expect_rows(w, "trip-7")
        w.click(".tx", "Process")
        w.text(".note.process", "position 0: expected the call book")
        w.save_screenshot("en-process-stopped")
        trips.post("/transaction/trip-7/pause", **WHY)  # so that no run comes by itself
        open_action(w, "retry")
        trips.is_changed = False
        apply_dialog(w)
        for chinese in use_each_language(w, f"#/transaction/trip-7?namespace={NAMESPACE}", "process"):
            w.text(".note.process", "等待 paid" if chinese else "Wait for paid is in progress")
            w.text(".position .call-step", "reserveSeat")
        w.click(".acts [data-key=signal]", "")
        w.type("dialog textarea", '{"cents": 1999}')
        apply_dialog(w)
        w.text(".note.process", "Sleep is in progress")
        assert "1999" in w.text(".signal", "Used").text
        open_action(w, "back")
        trips.post("/process/signal", xid="trip-7", name="paid", value=2999)
        sign_dialog(w)
        w.click("dialog button", "Cancel the process")
        w.text("dialog .note.bad", "Nothing was changed")
        assert w.read_texts("dialog .calls b") == ["Undo of the signal paid"] * 2 + ["Undo of reserveSeat"]
        w.click("dialog button", "Cancel the process")
        await_applied(w)
        w.text(".title .badge", "Rolled back")
    w.text(".signal", "Undone")
    w.text(".story", "reserveSeat was undone")
    w.text(".story", "Signal paid was undone")
    assert read_story(w) == ["book › reserveSeat ran", "Call book has returned", "Signal paid arrived",
                             "Wait for paid got its signal", "Signal paid arrived", "Signal paid was undone",
                             "Signal paid was undone", "Call book is undone only in its steps: rows that it wrote itself stay",
                             "book › reserveSeat was undone"], read_story(w)
    w.save_screenshot("en-process-cancelled")
    w.no_complaint()


def assentctl_operates_on_processes_and_both_show_a_failure(w: World) -> None:
    def await_text(xid: str, text: str) -> str:
        return str(w.until(text, lambda: text in (shown := run_ctl(w, "txn", "show", xid)) and shown))

    with Trips(w) as trips:
        for xid in "trip-8", "trip-9":
            trips.start(xid)
            await_text(xid, "SIGNAL: the signal paid")
        assert any({"trip-8", "PROCESS", "SIGNAL"} <= set(row.split())
                   for row in run_ctl(w, "txn", "list", "kind=PROCESS").splitlines())
        assert any({"trip-8-book", "CALL"} <= set(row.split()) for row in run_ctl(w, "txn", "list", "kind=CALL").splitlines())
        assert "trip-8" not in run_ctl(w, "txn", "list", "overdueMs=1")
        trips.is_changed = True
        run_ctl(w, "process", "signal", "trip-8", "paid", "false", "--reason", "a test")
        await_text("trip-8", "expected the call book")
        trips.post("/transaction/trip-8/pause", **WHY)  # so that no run comes by itself
        trips.is_changed = False
        run_ctl(w, "process", "retry", "trip-8", "--by", "ann", "--reason", "a test")
        run_ctl(w, "process", "cancel", "trip-9", "--reason", "a test")
        await_text("trip-9", "book > reserveSeat was undone")
        shown = await_text("trip-8", "the start was undone")
    metrics = "".join(node.request("GET", "/metrics")[1] for node in w.cluster.nodes)
    assert 'mode="PROCESS",outcome=' in metrics and 'mode="CALL",outcome=' in metrics
    places = [shown.index(text) for text in ("the payment was reversed", "book > reserveSeat ran", "the call book has returned",
                                             "the signal paid arrived", "the wait for paid got its signal",
                                             "the signal paid was undone", "reserveSeat was undone", "the start was undone")]
    assert places == sorted(places), shown
    assert json.loads(run_ctl(w, "--json", "txn", "show", "trip-8"))["progress"]["signals"][0]["state"] == "UNDONE"
    for chinese in use_each_language(w, f"#/transaction/trip-8?namespace={NAMESPACE}", "process-failed"):
        w.text(".note .cause", f"{'流程失败：' if chinese else 'The process has failed: '}the payment was reversed")
        w.text(".story", "流程的启动 已撤销" if chinese else "The start was undone")
    w.no_complaint()


TESTS = [a_process_is_found_retried_signalled_and_cancelled, assentctl_operates_on_processes_and_both_show_a_failure]
