"""Browser tests of waits, bulk actions, overrides, times, messages and steps; browser.py runs them."""
import contextlib
import re
import time
from typing import Any, Iterator

from databases import Postgres
from pages import ENTER, EVIL, begin, sign_dialog, submit_failing_saga
from participant import Participant
from processes import free_ports
from world import World

WHY = {"by": "ann", "reason": "a test"}
UNTRANSLATED = (r"\b(wait|tx|many|override|ordering|step|need|filter|act|cause|op|why|story|time|closed|process|refusal)"
                r"\.[a-zA-Z]|\{n")


@contextlib.contextmanager
def run_gateway() -> Iterator[str]:
    """Its refunds are down."""
    with Participant(lambda call: 503 if call.path == "/refunds" else 200) as gateway:
        yield gateway.url


def use_each_language(w: World, page: str, screenshot: str) -> Iterator[bool]:
    """Opens the page in Chinese (True), then in English."""
    for language in "zh", "en":
        w.browser.get(f"{w.cluster.nodes[0].url}/console/icon.svg")
        w.browser.execute_script("localStorage.setItem('assent.language', arguments[0])", language)
        w.open(page)
        yield language == "zh"
        assert not re.search(UNTRANSLATED, w.text("body", "").text)
        w.save_screenshot(f"{language}-{screenshot}")


def list_xids(w: World, query: str) -> list[str]:
    return sorted(t["xid"] for t in w.api("GET", f"/transactions?{query}")["transactions"])


def await_applied(w: World) -> None:
    """A stalled browser would miss the message, which disappears."""
    w.until("the dialog closes", lambda: not w.find("dialog"))


def lists_say_who_began_a_transaction_and_what_it_waits_for(w: World) -> None:
    def submit(xid: str, owner: str, url: str) -> None:
        w.api("POST", "/transaction/saga", {"xid": xid, "owner": owner, "businessType": "order", "steps": [
            {"branch": "pay", "actionUrl": url, "payload": {"account": "alice", "amount": 0}}]})

    with run_gateway() as gateway, w.use_single_node("--branch-breaker-failures", "1", "--branch-breaker-open-ms", "600000"):
        w.cluster.ctl("pause", "prefix", f"{w.bank_b}/", "--reason", "maintenance", check=True)
        submit("order-1", "checkout", f"{gateway}/orders")
        submit("order-2", "checkout", f"{w.bank_b}/action")
        submit("order-3", EVIL, f"http://127.0.0.1:{free_ports(1)[0]}/ship")
        submit("order-4", "billing", f"{gateway}/refunds")
        for xid in "holder", "waiter":
            begin(w, xid, owner="billing")
            w.cluster.ctl("freeze", "take", xid, "account:7", "waitMs=600000", check=True)
        submit_failing_saga(w, "order-5")
        for chinese in use_each_language(w, "#/transactions", "list"):
            w.text(".tx-why", "已被运维人员暂停" if chinese else "Paused by an operator")
            w.text(".tx-why", "已熔断" if chinese else "Circuit breaker is open")
            w.text(".tx-why", "account:7 · holder")
            w.text(".tx-owner", EVIL[:8])
            w.until("the counts", lambda: w.read_texts(".counts b") == ["2", "3", "1", "1"])
        w.type("input[name=owner]", "checkout" + ENTER)
        w.until("two rows", lambda: w.read_texts(".tx b") == ["order-2", "order-1"])
        w.click(".counts a", "Suspended")
        w.until("one row", lambda: w.read_texts(".tx b") == ["order-5"])
        for chinese in use_each_language(w, "#/transaction/order-2", "paused"):
            assert w.bank_b in w.text(".waits-for", "暂停" if chinese else "Paused").text
        for _ in use_each_language(w, "#/participants", "participants"):
            w.text(".open-path", "/refunds")
        for chinese in use_each_language(w, "#/cluster", "capacity"):
            w.text(".capacity", "事件循环" if chinese else "Event loop")
        for _ in use_each_language(w, "#/overview", "open-path"):
            w.text(".need", f"{gateway}/refunds")
        w.no_complaint()


def times_are_absolute_and_can_be_utc(w: World) -> None:
    with w.use_single_node():
        seconds = begin(w, "t")["createdUs"] // 10**6
        w.browser.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Shanghai"})
        w.open(f"#/transactions?fromUs={seconds * 10**6}")
        for zone, offset in ("UTC", 0), ("local", 8 * 3600):
            shown = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(seconds + offset))
            w.select("zone", zone)
            w.text(".tx time", shown)
            assert w.find("input[name=fromUs]")[0].get_attribute("value").replace("T", " ") in (shown, shown[:-3])
            w.save_screenshot(f"zone-{zone}")
        w.browser.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": ""})
        w.no_complaint()


def a_bulk_action_affects_only_its_preview(w: World) -> None:
    with w.use_single_node():
        for i in range(5):
            begin(w, f"early-{i}", businessType="order")
        for chinese in use_each_language(w, "#/transactions", "selection"):
            for xid in "early-0", "early-1":
                w.click(f"input[aria-label$={xid}]", "")
            w.text(".title", "已选择 2 个" if chinese else "2 selected")
        w.click("button.many", "")
        w.select("act", "force")
        sign_dialog(w)
        w.click("dialog [type=submit]", "")
        await_applied(w)
        assert list_xids(w, "status=STOPPED") == ["early-0", "early-1"] and not w.find(".tx-row :checked")

        for chinese in use_each_language(w, "#/transactions?businessType=order", "bulk"):
            w.click("button.many", "")
            w.select("act", "force")
            w.text("dialog", "将影响 3 个" if chinese else "Transactions affected: 3")
        begin(w, "late", businessType="order")
        w.api("POST", "/transaction/early-2/pause", WHY)
        sign_dialog(w)
        w.click("dialog [type=submit]", "")
        await_applied(w)
        assert list_xids(w, "status=ACTIVE,SUSPENDED") == ["early-2", "late"]
        w.no_complaint()


def begin_at_bank(w: World, pg: Postgres, xid: str) -> list[str]:
    """Begins an XA transaction, prepares its two branches, and returns their ids."""
    begun = begin(w, xid, mode="XA", branches=[{"branch": name, "resource": "bank", "payload": {"guard": "assent_branch"}}
                                               for name in ("debit", "credit")])
    for name, prepared in begun["preparedIds"].items():
        pg.execute(f"begin; insert into assent_branch (xid, branch, state, token) values "
                   f"('{xid}' || chr(31) || '{begun['incarnation']}', '{name}', 1, 0); prepare transaction '{prepared}'")
    return list(begun["preparedIds"].values())


def a_refusal_shows_its_evidence_and_offers_the_override(w: World) -> None:
    def override() -> None:
        w.click(".override input", "")
        w.click("dialog [type=submit]", "")

    with Postgres() as pg, w.use_single_node():
        w.api("PUT", "/resource/bank", pg.resource)
        w.api("POST", "/resource/bank/test", {})
        for xid, committed in ("one", 1), ("many-1", 1), ("many-2", 2):
            branches = begin_at_bank(w, pg, xid)
            w.api("POST", "/transaction/commit", {"xid": xid, "finishMs": 60000})
            w.api("POST", f"/transaction/{xid}/pause", WHY)
            for prepared in branches[:committed]:
                pg.execute(f"commit prepared '{prepared}'")
        for chinese in use_each_language(w, "#/transaction/one", "override"):
            w.click(".acts button", "强制终止" if chinese else "Force stop")
            sign_dialog(w)
            assert not w.find(".override input")
            w.click("dialog [type=submit]", "")
            w.text(".override", "at bank is COMMITTED")
        assert list_xids(w, "status=SUSPENDED") == ["many-1", "many-2", "one"]
        override()
        w.text(".title .badge", "Heuristic")
        w.text(".story", "against the evidence")

        w.open("#/transactions?prefix=many")
        w.click("button.many", "")
        w.select("act", "force")
        sign_dialog(w)
        w.click("dialog [type=submit]", "")
        assert "COMMITTED" in w.text(".override", "many-1: ").text
        w.text("dialog", "Transactions affected: 1")
        w.save_screenshot("en-bulk-override")
        override()
        await_applied(w)
        assert list_xids(w, "outcome=HEURISTIC") == ["many-1", "one"] and list_xids(w, "status=SUSPENDED") == []
        w.no_complaint()


def a_message_names_what_it_blocks_and_steps_have_names(w: World) -> None:
    def register(branch: str, **fields: Any) -> None:
        w.api("POST", "/transaction/step", {"xid": "trip", "branch": branch, **fields})

    with w.use_single_node():
        for i in range(4):
            w.api("POST", "/transaction/message", {"xid": f"event-{i}", "orderingKey": "customer-7", "steps": [
                {"actionUrl": f"{w.bank_a}/old", "retryLimit": 1}]})
        for _ in use_each_language(w, "#/transaction/event-1", "message"):
            w.text(".waits-for a", "event-0")
            w.text(".facts", f"{w.bank_a}/old")
            assert w.read_texts(".blocked-messages a") == ["event-2", "event-3"]
        begin(w, "trip")
        register("marker")
        for branch, name in ("step-9", "reserveSeat"), ("step-1", "chargeCard"):
            register(branch, step=name, cancelUrl=f"{w.bank_a}/assent/steps/{name}", signingKey="0" * 64)
        for chinese in use_each_language(w, "#/transaction/trip", "steps"):
            w.text(".branch", "chargeCard")
            title = "第 {} 步：{}" if chinese else "Step {}: {}"
            assert w.read_texts(".branch > .row > b") == [title.format(1, "reserveSeat"), title.format(2, "chargeCard")]
            assert not re.search("marker|step-9", w.text("main", "").text)
        w.no_complaint()


TESTS = [
    lists_say_who_began_a_transaction_and_what_it_waits_for, times_are_absolute_and_can_be_utc,
    a_bulk_action_affects_only_its_preview, a_refusal_shows_its_evidence_and_offers_the_override,
    a_message_names_what_it_blocks_and_steps_have_names,
]
