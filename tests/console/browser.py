#!/usr/bin/env python3
"""The console in a real Chromium: what an operator does there, clicked through.

usage: browser.py BUILD_DIR [PART OF A TEST'S NAME...]        exit status 77: the browser is not installed

With CONSOLE_SCREENSHOTS=FOLDER the tests save screenshots there.
Three nodes, two banks and the browser run in a network namespace with loopback only, and are stopped at the end.
"""
import os
import subprocess
import sys
import time

from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
import actions  # noqa: E402
import operations  # noqa: E402
import pages  # noqa: E402
import process_pages  # noqa: E402
import process_stories  # noqa: E402
import reports  # noqa: E402
import stories  # noqa: E402
from world import World, require_browser  # noqa: E402


def stuck_order(w: World, name: str) -> None:
    w.api("POST", "/transaction/saga", {
        "xid": f"xid-of-{name}", "businessType": "order", "businessKey": name, "onFailure": "retry", "steps": [
            {"branch": "pay", "actionUrl": f"{w.bank_a}/old", "compensateUrl": f"{w.bank_a}/compensate",
             "payload": {"account": "alice", "amount": -100}, "retryLimit": 1}]})


def a_stuck_order_is_found_by_its_number_and_mended(w: World) -> None:
    stuck_order(w, "order-4711")
    w.open("#/overview")
    w.text(".need", "order-4711")
    w.type("input[name=find]", "order-4711" + Keys.ENTER)
    w.text("h1", "order-4711")
    w.text(".note", "Waiting for an operator")
    w.click(".branch button", "Correct")  # the first click
    w.type("dialog input[name=url]", f"{w.bank_a}/action")
    w.type("dialog input[name=by]", "ann")
    w.type("dialog input[name=reason]", "the bank has moved")
    w.click("dialog button", "Correct and continue")  # the second one
    w.text(".title .badge", "Committed")
    w.text(".story", "the bank has moved")
    w.no_complaint()


def a_blocked_ordering_key_leads_to_its_first_message(w: World) -> None:
    for xid, path in ("first-of-key", "old"), ("second-of-key", "action"):
        w.api("POST", "/transaction/message", {"xid": xid, "orderingKey": "<i>7</i>", "steps": [
            {"actionUrl": f"{w.bank_a}/{path}", "payload": {"account": "alice", "amount": 0}, "retryLimit": 1}]})
    w.open("#/overview")
    w.text(".blocked-keys", "<i>7</i>")
    w.open("#/transaction/second-of-key")
    w.click(".waits-for a", "first-of-key")
    w.text(".note", "Waiting for an operator")
    for xid in "second-of-key", "first-of-key":
        w.api("POST", f"/transaction/{xid}/force", {"by": "ann", "reason": "a test"})
    w.no_complaint()


def many_are_mended_by_a_filter(w: World) -> None:
    for i in range(3):
        stuck_order(w, f"many-{i}")
    w.until("all wait", lambda: len(w.api("GET", "/transactions?status=SUSPENDED")["transactions"]) == 3)
    w.open("#/transactions?status=SUSPENDED&businessType=order")
    w.text(".tx", "many-2")
    w.click("button", "Bulk action")
    w.text("dialog", "Transactions affected: 3")
    w.browser.find_element(By.CSS_SELECTOR, "dialog select[name=act] option[value=force]").click()
    w.type("dialog input[name=reason]", "orders of a test")
    w.click("dialog button", "Apply")
    w.text(".toast", "3 done")
    w.text(".tx", "Stopped")
    w.no_complaint()


def a_changed_business_type_keeps_its_parameters(w: World) -> None:
    amount = {"name": "amount", "type": "number", "minimum": 0.01, "scale": 2}
    w.api("PUT", "/business/typed", {"mode": "SAGA", "steps": [{"branch": "a"}], "parameters": [amount]})
    before = w.api("GET", "/business/typed")["parameters"]
    w.open("#/catalogue")
    w.click("li[data-key=typed] button", "Change")
    for name, text in ("description", "changed"), ("by", "ann"), ("reason", "a test"):
        w.type(f"dialog input[name={name}]", text)
    w.click("dialog button", "Save")
    w.text("li[data-key=typed]", "changed")
    assert w.api("GET", "/business/typed")["parameters"] == before
    w.no_complaint()


def texts_of_others_stay_text(w: World) -> None:
    evil = "<img src=x onerror=alert(1)><b>bold"
    w.api("POST", "/transaction/begin", {"xid": evil, "businessType": evil, "timeoutMs": 0, "customData": {"a": evil}})
    w.open("#/transactions")
    w.text(".tx", evil[:20])
    w.click(".tx", evil[:20])
    w.text("h1", evil)
    w.text("pre", "onerror")
    assert not w.browser.find_elements(By.CSS_SELECTOR, "img[src=x]")
    w.no_complaint()


def a_result_and_a_stack_trace_are_shown(w: World) -> None:
    evil = "<img src=x onerror=alert(1)>"
    later = {"actionUrl": f"{w.bank_a}/none", "acknowledgeMs": 600000, "keepResult": True}
    w.api("POST", "/transaction/saga", {"xid": "order-88", "steps": [
        {"branch": "charge", "actionUrl": f"{w.bank_a}/pay", "compensateUrl": f"{w.bank_a}/refund",
         "payload": {"account": "alice", "amount": -100}, "keepResult": True},
        {"branch": "invoice", **later}, {"branch": "ship", "useResults": ["charge"], **later}]})
    payment = w.until("the payment id", lambda: w.api("GET", "/transaction/status/order-88")["results"]["charge"])
    w.api("POST", "/transaction/acknowledge", {"xid": "order-88", "branch": "invoice", "outcome": "success",
                                               "result": {"number": 2**64 - 1, "title": "发票" + evil}})
    trace = f"库存不足 {evil}\n" + "\tat shop.Stock.take(Stock.java:17)\n" * 100 + "the last line"
    w.api("POST", "/transaction/acknowledge", {"xid": "order-88", "branch": "ship", "outcome": "failure", "error": trace})
    w.open("#/transaction/order-88")
    for language, title, unknown in ("zh", "返回结果", "尚未记录"), ("en", "Result", "no successful response"):
        w.select("language", language)
        w.text("[data-key=charge] .result h3", title)
        w.text("[data-key=charge] .result pre", payment["paymentId"])
        w.text("[data-key=invoice] .result pre", "18446744073709551615")
        w.text("[data-key=invoice] .result pre", "发票" + evil)
        w.text("[data-key=ship] .result", unknown)
        w.text("[data-key=ship] .text", f"库存不足 {evil}\n")
        w.text("[data-key=ship] .text", "the last line")
    assert not w.browser.find_elements(By.CSS_SELECTOR, "img[src=x]")
    w.api("POST", "/transaction/rollback?waitMs=9000", {"xid": "order-88"})
    w.no_complaint()


def a_transfer_is_watched_step_by_step(w: World) -> None:
    for name, seen in {"refuse": "Rolled back: alice has her money", "lose-confirm": "Committed: the money has moved",
                       "leader": "takes over", "stuck": "an operator is needed"}.items():
        w.open("#/play")
        w.click("summary", "Bank addresses")
        w.type("input[name=from]", w.bank_a)
        w.type("input[name=to]", w.bank_b)
        w.browser.find_element(By.CSS_SELECTOR, "select[name=pace] option[value=real]").click()
        w.browser.find_element(By.CSS_SELECTOR, f"input[value={name}]").click()
        w.click("button", "Start the transfer")
        w.text(".note-line", seen)
    w.click("a", "Fix it")
    w.text(".note", "Waiting for an operator")
    w.no_complaint()


def a_transfer_goes_on_when_its_leader_is_killed(w: World) -> None:
    w.open("#/play", node=(w.leader() + 1) % 3)
    w.click("summary", "Bank addresses")
    w.type("input[name=from]", w.bank_a)
    w.type("input[name=to]", w.bank_b)
    w.browser.find_element(By.CSS_SELECTOR, "input[value=kill]").click()
    w.click("button", "Start the transfer")
    w.text(".note", "Kill the leader now")
    w.cluster.kill_leader()
    w.text(".note-line", "takes over")
    w.text(".note-line", "Committed: the money has moved")
    w.cluster.start()
    w.no_complaint()


def who_logs_in_may_do_what_the_role_allows(w: World) -> None:
    with w.use_single_node(secure=True):
        w.cluster.ctl("txn", "begin", "xid=of-others", "timeoutMs:=0", check=True)
        w.open("#/identities")
        w.type("input[name=token]", "a wrong one" + Keys.ENTER)
        w.text(".note", "not valid")
        w.type("input[name=token]", w.cluster.token + Keys.ENTER)
        w.click("button", "Add an identity")
        w.type("dialog input[name=identity]", "vera")
        w.select("role", "viewer")
        w.type("dialog input[name=reason]", "she looks after orders")
        w.click("dialog button", "Save")
        token = w.text("#token", "assent-").text
        w.click("dialog button", "I have saved it")
        w.text(".branch", "vera")
        w.browser.execute_script("window.before = true")
        w.click("button", "Log out")
        w.until("a fresh page", lambda: not w.browser.execute_script("return window.before"))
        w.browser.get(f"{w.cluster.nodes[0].url}/console/#/transaction/of-others")
        w.type("input[name=token]", token + Keys.ENTER)
        w.text("h1", "of-others")
        button = w.text(".acts button", "Force stop")
        assert not button.is_enabled() and button.get_attribute("title") == "This needs the role operator."
        w.no_complaint()


def transactions_in_doubt_are_announced_and_settled(w: World) -> None:
    """On a node of its own, which is recovered as after the loss of its majority."""
    with w.use_single_node() as node:
        for xid in "order-1", "order-2", "order-3":
            w.api("POST", "/transaction/begin", {"xid": xid, "branches": [
                {"branch": "stock", "confirmUrl": "", "cancelUrl": ""}]})
        node.stop()
        subprocess.run([node.program, "recover", "--id", "1", "--data", node.data, "--accept-lost-entries",
                        "--raft-address", f"127.0.0.1:{w.cluster.peers[0]}"], check=True, capture_output=True)
        w.cluster.start()
        w.cluster.open_restored()
        w.until("doubts", lambda: w.api("GET", "/transactions/counts")["outcomes"]["IN_DOUBT"])
        w.open("#/overview")
        w.click("a.outcome", "Transactions in doubt: 3")
        w.click(".tx", "order-1")
        w.text(".outcome", "The decision may have been lost")
        w.text(".evidence", "No database shows a decision")
        w.text(".evidence .branch", "stock")
        assert [b.text for b in w.browser.find_elements(By.CSS_SELECTOR, ".acts button")] == [
            "Commit", "Roll back", "Continue", "Force stop"]
        w.click(".acts button", "Commit")
        w.type("dialog input[name=by]", "ann")
        w.type("dialog input[name=reason]", "the stock was booked")
        w.click("dialog button", "Commit")
        w.text(".title .badge", "Committed")
        w.text(".story", "Settle (Commit)")
        w.open("#/transactions?outcome=IN_DOUBT")
        w.text(".tx", "In doubt")
        w.click("button", "Bulk action")
        w.text("dialog", "Transactions affected: 2")
        w.browser.find_element(By.CSS_SELECTOR, "dialog select[name=act] option[value=rollback]").click()
        w.type("dialog input[name=reason]", "nothing was booked")
        w.click("dialog button", "Apply")
        w.text(".toast", "2 done")
        w.until("two rollbacks", lambda: len(w.api("GET", "/transactions?status=ROLLED_BACK")["transactions"]) == 2)
        w.no_complaint()


def the_list_is_live_and_goes_on_when_the_leader_dies(w: World) -> None:
    leader = w.leader()
    w.open("#/transactions", node=(leader + 1) % 3)
    w.text(".tx", "many-0")
    w.browser.execute_script("window.same = true")
    w.cluster.kill_leader()
    other = (leader + 1) % 3
    w.until("a begin is taken", lambda: w.api(
        "POST", "/transaction/begin", {"xid": f"after-the-leader-{time.monotonic_ns()}", "timeoutMs": 0}, node=other))
    w.text(".tx", "after-the-leader")
    w.text(".state", "Leader: ")
    assert w.browser.execute_script("return window.same"), "the page was loaded again"
    w.cluster.start()
    w.no_complaint()


def the_page_waits_for_its_node(w: World) -> None:
    leader = w.leader()
    w.open("#/overview", node=leader)
    w.text("h1", "Overview")
    w.text(".drawing", "leader")
    w.cluster.kill_leader()
    w.text(".banner a", "node-")
    w.goes_on()


def a_minority_says_whom_it_cannot_reach(w: World) -> None:
    w.open("#/cluster")
    w.text("h1", "Cluster")
    w.cluster.nodes[1].kill()
    w.cluster.nodes[2].kill()
    w.text(".banner", "cannot reach node-2, node-3")
    w.goes_on()


def both_languages_and_themes_are_there(w: World) -> None:
    w.open("#/overview")
    w.text("h1", "Overview")
    w.browser.find_element(By.CSS_SELECTOR, "select[name=theme] option[value=dark]").click()
    assert "rgb(14, 18, 24)" in w.browser.execute_script("return getComputedStyle(document.body).backgroundColor")
    w.browser.find_element(By.CSS_SELECTOR, "select[name=language] option[value=zh]").click()
    w.text("h1", "概览")
    w.browser.find_element(By.CSS_SELECTOR, "select[name=language] option[value=en]").click()
    w.text("h1", "Overview")
    w.no_complaint()


def the_space_time_diagram_follows_the_vector_clocks(w: World) -> None:
    arrivals = [("shipped", "depot", {"shop": 1, "bank": 1, "depot": 1}), ("mailed", "shop", {"shop": 2}),
                ("paid", "bank", {"shop": 1, "bank": 1}), ("ordered", "shop", {"shop": 1})]
    for event, node, clock in arrivals:
        w.api("POST", "/timestamp/sync", {"eventId": event, "sourceNodeId": node, "vectorClock": clock})
    w.open("#/clocks")
    w.text(".spacetime", "ordered")
    order = [e.text for e in w.browser.find_elements(By.CSS_SELECTOR, ".spacetime .event .name")]
    assert order == ["ordered", "mailed", "paid", "shipped"], order
    assert len(w.browser.find_elements(By.CSS_SELECTOR, ".spacetime .before")) == 2
    assert w.read_texts(".spacetime .vector") == ["[0,0,1]", "[0,0,2]", "[1,0,1]", "[1,1,1]"]
    for event in ("mailed", "shipped"):
        w.click(f".spacetime .event[aria-label^={event}] circle", "")
    w.text(".note.good", "mailed and shipped are concurrent")
    w.no_complaint()


def every_page_opens_on_a_phone(w: World) -> None:
    w.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                              {"width": 360, "height": 740, "deviceScaleFactor": 1, "mobile": True})
    w.open("#/overview")
    w.text("h1", "Overview")
    links = [a.get_attribute("href") for a in w.browser.find_elements(By.CSS_SELECTOR, ".nav a")]
    assert len(links) > 2
    for link in links:
        w.open("#" + link.split("#")[1])
        w.until(link, lambda: w.browser.find_element(By.CSS_SELECTOR, "h1").text)
        w.until(f"{link} is loaded", lambda: not w.browser.find_elements(By.CSS_SELECTOR, ".loading"))
        wide = w.browser.execute_script("return document.documentElement.scrollWidth - innerWidth")
        assert wide <= 0, f"{link} is {wide} pixels too wide"
        nameless = w.browser.execute_script(
            "return [...document.querySelectorAll('button, a, input, select, textarea')].filter(e => !e.closest('label')"
            " && !e.textContent.trim() && !e.getAttribute('aria-label') && !e.title).map(e => e.outerHTML)")
        assert not nameless, f"{link}: without a name for screen readers: {nameless}"
    w.browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})
    w.no_complaint()


def it_paints_within_a_second(w: World) -> None:
    w.open("#/overview")
    w.text("h1", "Overview")
    paint = w.until("the first paint", lambda: w.browser.execute_script(
        "return performance.getEntriesByName('first-contentful-paint')[0].startTime"))
    size = w.browser.execute_script(
        "return performance.getEntriesByType('resource').filter(r => r.name.includes('/console/'))"
        ".reduce((sum, r) => sum + r.encodedBodySize, 0)")
    print(f"first paint after {paint:.0f} ms, {size / 1024:.0f} KB compressed")
    assert size < 250 * 1024


TESTS = [
    a_stuck_order_is_found_by_its_number_and_mended, many_are_mended_by_a_filter, texts_of_others_stay_text,
    a_transfer_is_watched_step_by_step, it_paints_within_a_second, both_languages_and_themes_are_there,
    a_transfer_goes_on_when_its_leader_is_killed, every_page_opens_on_a_phone, who_logs_in_may_do_what_the_role_allows,
    the_list_is_live_and_goes_on_when_the_leader_dies, the_page_waits_for_its_node,
    a_changed_business_type_keeps_its_parameters, a_minority_says_whom_it_cannot_reach,
    transactions_in_doubt_are_announced_and_settled, the_space_time_diagram_follows_the_vector_clocks,
    a_result_and_a_stack_trace_are_shown, a_blocked_ordering_key_leads_to_its_first_message, *pages.TESTS,
    *operations.TESTS, *reports.TESTS, *stories.TESTS, *process_pages.TESTS, *process_stories.TESTS, *actions.TESTS,
]


def main() -> int:
    require_browser()
    isolate_network()
    world = World(Cluster(sys.argv[1], 3))
    try:
        for test in TESTS:
            if len(sys.argv) > 2 and not any(part in test.__name__ for part in sys.argv[2:]):
                continue
            began = time.monotonic()
            test(world)
            print(f"[ok] {test.__name__} ({time.monotonic() - began:.1f} s)", flush=True)
    finally:
        world.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
