"""Browser tests of what a transaction's page says has happened; browser.py runs them."""
import contextlib
import re
from typing import Any, Iterator

from operations import WHY, use_each_language
from pages import begin
from participant import Call, Participant
from reports import KEY, SLOW
from world import World


@contextlib.contextmanager
def run_shop() -> Iterator[str]:
    """/declined refuses, /down fails, and /nothing has no work to undo."""
    def respond(call: Call) -> tuple[int, bytes, dict[str, str]]:
        failures = {"/declined": (409, b"the card was declined"), "/down": (500, b"")}
        status, body = failures.get(call.path, (200, b'{"step":"done"}'))
        return status, body, {"Assent-Work": "none" if call.path == "/nothing" else "undone"}

    with Participant(respond) as shop:
        yield shop.url


def submit_saga(w: World, xid: str, url: str, *steps: tuple[str, str, str], namespace: str = "") -> None:
    """Each step is its name and the paths of its action and of its compensation, which may be empty."""
    w.api("POST", "/transaction/saga", {"xid": xid, **SLOW, "steps": [
        {"branch": name, "actionUrl": f"{url}/{action}", **({"compensateUrl": f"{url}/{undo}"} if undo else {})}
        for name, action, undo in steps]}, namespace=namespace)


def await_status(w: World, xid: str, status: str) -> None:
    w.until(f"{xid} is {status}", lambda: w.api("GET", f"/transaction/{xid}")["status"] == status)


def read_story(w: World) -> list[str]:
    """The lines of the steps, without their times."""
    w.text(".story", "")
    return list(w.browser.execute_script(
        "return [...document.querySelectorAll('.story [data-event] > div')].map(e => e.innerText.replace('\\n', ': '))"))


def a_step_without_a_compensation_stays_and_its_story_survives_a_restart(w: World) -> None:
    with run_shop() as url, w.use_single_node() as node:
        submit_saga(w, "order", url, ("reserve", "take", "release"), ("voucher", "send", ""), ("charge", "declined", "nothing"))
        await_status(w, "order", "ROLLED_BACK")
        for chinese in use_each_language(w, "#/transaction/order", "story"):
            w.text("[data-key=voucher] .badge", "未撤销" if chinese else "Not undone")
            assert not re.search("已补偿|Compensated", w.text("main", "").text)
            looks = w.browser.execute_script("return ['.gantt-row i', '.gantt-key i'].map("
                                             "css => [...document.querySelectorAll(css)].map(e => e.className))")
            assert set(looks[0]) == {"first", "refused", "undone", "stays"} < set(looks[1]), looks
        assert read_story(w) == [
            "reserve ran", "voucher ran", "charge was refused: HTTP 409: the card was declined", "charge had nothing to undo",
            "voucher was not undone: it has no compensation, so it stays although the transaction rolled back",
            "reserve was undone"], read_story(w)
        lines = w.read_texts(".story li")
        assert len(lines) == 9 and all(re.match(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}", line) for line in lines), lines
        node.stop()
        w.cluster.start()
        w.open("#/transaction/order")
        w.until("the same story", lambda: w.read_texts(".story li") == lines)
        w.no_complaint()


def a_declined_charge_differs_from_a_refunded_one(w: World) -> None:
    def run_order(xid: str, undo: str, payload: Any, **failure: str) -> None:
        begin(w, xid)
        w.api("POST", "/transaction/step", {"xid": xid, "branch": "b1", "step": "charge", "signingKey": KEY,
                                            "cancelUrl": f"{url}/{undo}", "payload": {**payload, "identity": "db-7"}})
        w.api("POST", "/transaction/rollback", {"xid": xid, **failure})
        await_status(w, xid, "ROLLED_BACK")
        w.open(f"#/transaction/{xid}")

    with run_shop() as url:
        run_order("declined", "nothing", {"arguments": {"cents": 1999}}, failedBranch="b1", failure="the card was declined")
        assert read_story(w) == ["charge failed: the card was declined", "charge had nothing to undo"]
        assert "identity" not in w.text(".arguments", "1999").text
        run_order("refunded", "refund", {"argument": 2999})
        assert read_story(w) == ["charge ran", "charge was undone"]
    w.text(".arguments", "2999")
    w.click(".branch summary", "")
    assert "2999" not in w.text(".payload", "db-7").text
    assert w.find(".branch .facts dd:has(.url)")[0].rect["width"] > 0.9 * w.find(".branch")[0].rect["width"]
    w.save_screenshot("en-arguments")
    w.no_complaint()


def an_approval_says_that_it_timed_out(w: World) -> None:
    for xid, fields in ("suspended-approval", {}), ("undone-approval", {"onFailure": "compensate"}):
        w.api("POST", "/transaction/saga", {"xid": xid, **fields, "steps": [{"branch": "approve", "acknowledgeMs": 1}]})
        for chinese in use_each_language(w, f"#/transaction/{xid}", xid):
            w.text(".story", "approve 等待确认超时" if chinese else "approve waited, and timed out")
            assert not re.search("已受理|Accepted", w.text("main", "").text)
    w.no_complaint()


def a_skipped_compensation_is_named(w: World) -> None:
    with run_shop() as url:
        submit_saga(w, "skipped", url, ("reserve", "take", "down"), ("charge", "declined", ""))
        w.until("the compensation fails", lambda: "HTTP 500" in w.api("GET", "/transaction/skipped")["lastError"])
        w.api("POST", "/transaction/skipped/skip", {"branch": "reserve", **WHY})
    for chinese in use_each_language(w, "#/transaction/skipped", "skipped"):
        w.text(".story", "运维人员跳过了它的补偿" if chinese else "reserve was not undone: an operator skipped its compensation")
        w.text(".recent-calls", "HTTP 500")
        assert not re.search("Call 0|第 0 次", w.text("main", "").text)
    w.no_complaint()


TESTS = [
    a_step_without_a_compensation_stays_and_its_story_survives_a_restart, a_declined_charge_differs_from_a_refunded_one,
    an_approval_says_that_it_timed_out, a_skipped_compensation_is_named,
]
