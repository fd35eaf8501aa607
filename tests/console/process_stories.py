"""Browser tests of what a process's pages say about attempts, signals and undos; browser.py runs them."""
import contextlib
import json
import subprocess
from typing import Any, Iterator

from databases import Postgres
from operations import WHY, await_applied, use_each_language
from pages import sign_dialog
from participant import Call, Participant
from reports import KEY, apply_dialog, close_dialog, expect_rows, open_action, use_narrow_node
from stories import read_story
from world import World

SIGNALS = [{"name": "approval", "type": "Approval", "shape": "object"}, {"name": "paid", "hasUndo": True, "undoName": "refund"}]
PAGE = "#/transaction/order"
YEAR_2099_MS = 4_080_000_000_000


class Order(Participant):
    """The service of the process `order`.  It leaves each run to the test, and the paths in `broken` fail."""

    def __init__(self, w: World) -> None:
        self.w, self.attempts = w, 0
        self.broken: set[str] = set()
        super().__init__(self.take_call)
        self.start = {"xid": "order", "name": "checkout", "businessKey": "order-17", "url": f"{self.url}/process",
                      "signingKey": KEY, "signals": SIGNALS}

    def take_call(self, call: Call) -> tuple[int, bytes, dict[str, str]]:
        if call.headers["Assent-Op"] == "callback":
            return 429, b"", {}
        if call.path in self.broken:
            return 500, b"the bank is closed", {}
        return 200, b'{"step":"done"}', {"Assent-Work": "undone"}

    def start_by_row(self, pg: Postgres, **more: str) -> None:
        self.w.api("PUT", "/resource/shop", pg.resource)
        self.w.until("the table exists", lambda: self.w.api("POST", "/resource/shop/outbox/create", {}))
        pg.execute("insert into assent_outbox (xid, url, ordering_key, payload) values "
                   f"('row-1', 'process:start', 'process:order', '{json.dumps({**self.start, **more})}')")
        self.w.until("the row is read", self.read)

    def read(self) -> Any:
        return self.w.api("GET", "/process/order")

    def advance(self, position: int, **fields: Any) -> Any:
        return self.w.api("POST", "/process/advance", {"xid": "order", "position": position, **fields})

    def begin_call(self, position: int, name: str, *steps: str) -> dict[str, str]:
        """It waits until the attempt before it is compensated."""
        self.attempts += 1
        own = {"xid": f"attempt-{self.attempts}", "branch": "caller"}
        self.w.until("the attempt opens", lambda: self.advance(
            position, call={**own, "name": name, "queryUrl": f"{self.url}/query", "signingKey": KEY, "payload": {}}))
        for step in steps:
            self.w.api("POST", "/transaction/step", {
                "xid": own["xid"], "branch": step, "step": step, "cancelUrl": f"{self.url}/undo-{step}", "signingKey": KEY,
                "payload": {"arguments": {"cents": 1999}}})
        return own

    def fail_call(self, position: int, name: str, *steps: str, **failure: Any) -> None:
        self.advance(position, failed={**self.begin_call(position, name, *steps), "message": "no courier", **failure})

    def make_call(self, position: int, name: str, *steps: str) -> None:
        self.advance(position + 1, committed=self.begin_call(position, name, *steps))

    def show(self) -> str:
        return " ".join(self.w.cluster.ctl("txn", "show", "order", check=True).stdout.split())


@contextlib.contextmanager
def start_order(w: World) -> Iterator[Order]:
    with Order(w) as order, use_narrow_node(w):
        w.api("POST", "/process/start", order.start)
        yield order


def list_failed_attempt(*steps: str) -> list[str]:
    return [*(f"ship › {step} ran" for step in steps), "Call ship has failed: no courier",
            *(f"ship › {step} was undone" for step in reversed(steps))]


def each_attempt_of_a_process_from_an_outbox_row_is_told(w: World) -> None:
    with Postgres() as pg, Order(w) as order, use_narrow_node(w):
        order.start_by_row(pg)
        for _ in range(6):
            order.fail_call(0, "ship", "charge", "label")
        order.make_call(0, "ship", "charge", "label")
        for _ in range(4):
            order.fail_call(1, "mail")
        order.fail_call(1, "mail", "send", refused=True, message="no such address", failedBranch="send")
        w.until("the refusal is recorded", lambda: len(order.read()["journal"]) == 2)
        for chinese in use_each_language(w, PAGE, "process-attempts"):
            w.text(".story", "4 次尝试" if chinese else "4 attempts")
        assert read_story(w) == list_failed_attempt("charge", "label") * 6 + [
            "ship › charge ran", "ship › label ran", "Call ship has returned", "Call mail has failed (4 attempts): no courier",
            "mail › send was refused: no such address", "Call mail was refused: no such address", "mail › send was undone",
        ], read_story(w)
        assert "1999" in w.text(".call-step", "charge").text
        assert order.show().count("ship > charge was undone") == 6 and "the call mail has failed 4 times" in order.show()

        events, after = [], ""
        while after is not None:
            page = w.api("GET", f"/process/order/story?limit=5&after={after}".removesuffix("&after="))
            events, after = events + page["events"], page["next"]
        assert events == w.api("GET", "/process/order/story")["events"] and len(events) == 37

        for chinese in use_each_language(w, "#/transactions?businessKey=order-17", "process-list"):
            expect_rows(w, "order-17")
            w.text(".tx", "12 次调用" if chinese else "12 calls")


def a_cancellation_tells_the_open_call_and_what_stays(w: World) -> None:
    with start_order(w) as order:
        order.make_call(0, "book", "reserve")
        for _ in range(2):
            order.fail_call(1, "ship", "charge")
        w.until("the attempt has ended", lambda: order.read()["failures"] == 2)
        for chinese in use_each_language(w, PAGE, "process-stays"):
            open_action(w, "force")
            w.text("dialog", "选择“取消流程”" if chinese else "choose Cancel the process")
            close_dialog(w)
            open_action(w, "back")
            w.text("dialog .stays", "保留：book" if chinese else "stay: book")
        apply_dialog(w)
        w.text(".title .badge", "Rolled back")
        assert read_story(w) == ["book › reserve ran", "Call book has returned", *list_failed_attempt("charge") * 2,
                                 "Call book is undone only in its steps: rows that it wrote itself stay",
                                 "book › reserve was undone"], read_story(w)


def a_signal_needs_its_type_and_the_state_that_was_shown(w: World) -> None:
    def submit(value: str) -> None:
        w.type("dialog textarea", value)
        w.click("dialog [type=submit]", "")

    with start_order(w) as order:
        order.advance(0, wait={"name": "approval"})
        for chinese in use_each_language(w, PAGE, "process-signal"):
            open_action(w, "signal")
            sign_dialog(w)
            submit("")
            w.text("dialog .note.bad", "Approval, 对象" if chinese else "Approval, an object")
        submit("true")
        w.text("dialog .note.bad", "Approval, an object")
        w.api("POST", "/process/signal", {"xid": "order", "name": "approval", "value": {"by": "bob"}})
        order.advance(1, wait={"name": "paid", "hasUndo": True, "untilMs": YEAR_2099_MS})
        w.text(".note.process", "2099")
        submit('{"by": "ann"}')
        w.text("dialog .note.bad", "Nothing was sent")
        assert len(order.read()["signals"]) == 1
        close_dialog(w)
        open_action(w, "signal")
        sign_dialog(w)
        submit("")
        w.text("dialog .note.bad", "write null")
        submit("1999")
        await_applied(w)
        for _ in use_each_language(w, "#/audit", "process-audit"):
            w.text("td", "order · paid")


def failing_undos_are_shown_and_named(w: World) -> None:
    with start_order(w) as order:
        order.broken = {"/undo-charge", "/process"}
        order.make_call(0, "pay", "charge")
        w.api("POST", "/process/signal", {"xid": "order", "name": "paid", "value": 1999})
        w.api("POST", "/process/cancel", {"xid": "order"})
        for chinese in use_each_language(w, PAGE, "process-skip"):
            w.click(".note.process [data-key=skip]", "")
            w.text("dialog .skips", "撤销信号 paid (refund)" if chinese else "Undo of the signal paid (refund)")
        assert "compensate of the signal paid by refund" in order.show()
        apply_dialog(w)
        w.click(".acts [data-key=reviewed]", "")
        apply_dialog(w)
        for _ in use_each_language(w, PAGE, "process-compensation"):
            assert "the bank is closed" in w.text(".note.process.bad", "charge").text
        for _ in use_each_language(w, "#/overview", "process-overview"):
            assert "the bank is closed" in w.text(".need", "order-17").text
        w.click(".need", "order-17")
        w.click(".note.process [data-key=skip]", "")
        w.text("dialog .skips", "Undo of charge")
        apply_dialog(w)
        w.text(".title .badge", "Rolled back")
        w.text(".story", "charge was not undone")
        w.text(".story", "Skip undo")
        assert "UNDO_SKIPPED" in w.cluster.ctl("txn", "show", "attempt-1", check=True).stdout


def a_stopped_process_says_why_and_offers_its_exits(w: World) -> None:
    with start_order(w) as order:
        order.advance(0, wait={"name": "approval"})
        w.api("POST", "/process/signal", {"xid": "order", "name": "approval", "value": 1})
        order.advance(1, stop={"message": "at position 0, the value of approval does not fit"})
        for chinese in use_each_language(w, PAGE, "process-stalled"):
            w.text(".title .badge", "已停滞" if chinese else "Stalled")
            assert "does not fit" in w.text(".note.process", "与已记录的内容不符" if chinese else "its code has thrown").text
        open_action(w, "discard-signal")
        apply_dialog(w)
        w.text(".story", "Discard the signal (approval)")
        order.fail_call(0, "ship")
        for chinese in use_each_language(w, PAGE, "process-fail-call"):
            w.text(".note.process", "一次调用失败" if chinese else "A call of the process has failed")
            open_action(w, "fail-call")
        apply_dialog(w)
        w.text(".position", "has failed")
        open_action(w, "finish")
        apply_dialog(w)
        w.text(".title .badge", "Committed")
        assert "workflow" not in w.text("body", "").text.lower()


def the_review_of_a_restored_process_covers_its_calls(w: World) -> None:
    with start_order(w) as order:
        order.fail_call(0, "pay", "charge", outcome="UNVERIFIED")
        w.until("it is suspended", lambda: order.read()["status"] == "SUSPENDED")
        w.api("POST", "/transaction/order/resume", WHY)
        order.make_call(0, "pay", "charge")
        order.make_call(1, "ship", "label")
        node = w.cluster.nodes[0]
        node.stop()
        subprocess.run([node.program, "recover", "--id", "1", "--data", node.data, "--accept-lost-entries",
                        "--raft-address", f"127.0.0.1:{w.cluster.peers[0]}"], check=True, capture_output=True)
        w.cluster.start()
        w.cluster.open_restored()
        w.until("it is settled", lambda: w.api("POST", "/transaction/order/settle", {**WHY, "decision": "rollback"}))
        w.until("it has ended", lambda: order.read()["status"] == "ROLLED_BACK")
        w.open("#/transactions?attention=true")
        w.click(".tx", "3 calls")
        open_action(w, "reviewed")
        apply_dialog(w)
        w.open("#/overview")
        w.text(".empty", "Nothing")
        assert not w.api("GET", "/transactions?outcome=UNVERIFIED")["transactions"]


def commits_restarts_and_taken_steps_are_shown(w: World) -> None:
    with Postgres() as pg, Order(w) as order, use_narrow_node(w):
        cart = {"xid": "cart", "signingKey": KEY}
        w.api("POST", "/transaction/begin", {"xid": "cart"})
        w.api("POST", "/transaction/step", {**cart, "branch": "b", "step": "reserve", "cancelUrl": f"{order.url}/release",
                                            "confirmUrl": f"{order.url}/confirm"})
        w.api("POST", "/transaction/delegate", {**cart, "branch": "row", "queryUrl": f"{order.url}/query", "handOver": True})
        order.start_by_row(pg, takes="cart")
        order.make_call(0, "pay", "charge")
        order.advance(1, commit={})
        w.until("it waits", lambda: order.advance(2, wait={"any": [{"name": "paid"}, {"name": "approval"}]}))
        for chinese in use_each_language(w, PAGE, "process-commit"):
            w.text(".note.process", "paid / approval")
            w.text(".story", "此前的工作生效" if chinese else "final")
        assert read_story(w) == ["Taken over › reserve ran", "pay › charge ran", "Call pay has returned",
                                 "Taken over › reserve was confirmed", "Commit has made the work so far final"], read_story(w)
        assert "taken over > reserve was confirmed" in order.show() and "finalPositions" in order.show()
        open_action(w, "back")
        w.text("dialog .final", "is final, and stays")
        assert not w.find("dialog .stays")
        w.api("POST", "/process/signal", {"xid": "order", "name": "paid"})
        order.advance(3, restart={"input": 2})
        for chinese in use_each_language(w, PAGE, "process-restart"):
            w.text(".story", "第 1 次" if chinese else "Restart number 1")
        assert "a restart has made the earlier work final" in order.show()


TESTS = [each_attempt_of_a_process_from_an_outbox_row_is_told, a_cancellation_tells_the_open_call_and_what_stays,
         a_signal_needs_its_type_and_the_state_that_was_shown, failing_undos_are_shown_and_named,
         a_stopped_process_says_why_and_offers_its_exits, the_review_of_a_restored_process_covers_its_calls,
         commits_restarts_and_taken_steps_are_shown]
