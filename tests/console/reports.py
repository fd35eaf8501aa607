"""Browser tests of the server's report and of what lists say; browser.py runs them.  All use a window of 900 pixels."""
import contextlib
import json
import re
import subprocess
import threading
from typing import Any, Iterator

from databases import Postgres
from operations import await_applied, begin_at_bank, use_each_language
from pages import ENTER, SHOP, begin, download_export, sign_dialog, submit_failing_saga
from participant import Call, Participant
from processes import PATIENCE_S
from world import World

HOUR_MS = 3600000
SLOW = {"retryBaseMs": HOUR_MS, "retryCapMs": HOUR_MS}
KEY = "0" * 64


@contextlib.contextmanager
def run_service() -> Iterator[tuple[str, list[str]]]:
    """Yields its URL and the paths that were called.  /s500 responds with that status, and /hang only at the end."""
    paths: list[str] = []
    ended = threading.Event()

    def take_call(call: Call) -> tuple[int, bytes] | None:
        paths.append(call.path)
        if call.path == "/hang":
            ended.wait(10 * PATIENCE_S)
            return None
        return int(call.path[2:]) if call.path[2:].isdigit() else 200, b'{"step":"done"}'

    with Participant(take_call) as server:
        try:
            yield server.url, paths
        finally:
            ended.set()


@contextlib.contextmanager
def use_narrow_window(w: World) -> Iterator[None]:
    w.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                              {"width": 900, "height": 900, "deviceScaleFactor": 1, "mobile": False})
    yield
    w.browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})
    w.no_complaint()


@contextlib.contextmanager
def use_narrow_node(w: World, secure: bool = False) -> Iterator[Any]:
    with w.use_single_node("--branch-timeout-ms", "600000", secure=secure) as node, use_narrow_window(w):
        yield node


def await_failures(w: World, xid: str, namespace: str = "") -> None:
    w.until(f"a call of {xid} fails", lambda: w.api("GET", f"/transaction/{xid}", namespace=namespace)["failures"])


def open_action(w: World, action: str) -> None:
    w.click(f".acts [data-key={action}]", "")
    w.text("dialog h2", "")


def close_dialog(w: World) -> None:
    w.click("dialog footer [type=button]", "")
    await_applied(w)


def apply_dialog(w: World) -> None:
    sign_dialog(w)
    w.click("dialog [type=submit]", "")
    await_applied(w)


def expect_rows(w: World, *names: str) -> None:
    w.until(f"the rows {names}", lambda: sorted(w.read_texts(".tx b")) == sorted(names) and w.find(".end"))


def roll_back_lists_the_compensations(w: World) -> None:
    with run_service() as (url, paths), use_narrow_node(w):
        w.api("POST", "/transaction/saga", {"xid": "order", **SLOW, "steps": [
            {"branch": name, "actionUrl": f"{url}/{action}", "compensateUrl": f"{url}/{undo}"}
            for name, action, undo in (("pay", "pay", "refund"), ("ship", "ship", "recall"), ("bill", "s500", "void"))]},
            namespace=SHOP)
        await_failures(w, "order", SHOP)
        for chinese in use_each_language(w, f"#/transaction/order?namespace={SHOP}", "roll-back"):
            assert w.text(".top .namespace", SHOP).is_displayed()
            assert not re.search("分支" if chinese else "(?i)branch", w.text("main", "HTTP 500").text)
            w.save_screenshot(f"{'zh' if chinese else 'en'}-failing-saga")
            open_action(w, "back")
            assert w.read_texts("dialog .calls .url") == [f"{url}/void", f"{url}/recall", f"{url}/refund"]
            assert w.text("dialog .namespace", SHOP).is_displayed()
        apply_dialog(w)
        w.text(".title .badge", "Rolled back")
        assert paths[3:] == ["/void", "/recall", "/refund"]
        assert "HTTP 500" in w.text("[data-key=bill] .past", "Past error").text


def a_caller_that_hangs_is_explained_and_can_be_compensated(w: World) -> None:
    with run_service() as (url, paths), use_narrow_node(w):
        for xid, delay_ms in ("unasked", HOUR_MS), ("trip", 1):
            begin(w, xid)
            w.api("POST", "/transaction/step", {"xid": xid, "branch": "b1", "step": "reserveSeat",
                                                "cancelUrl": f"{url}/release", "signingKey": KEY})
            w.api("POST", "/transaction/delegate", {"xid": xid, "branch": "row", "queryUrl": f"{url}/hang",
                                                    "signingKey": KEY, "timeoutMs": delay_ms})
        w.until("the query", lambda: paths == ["/hang"])
        w.open("#/transactions")
        w.text(".tx", "Saga of declared steps")
        w.click(".tx", "unasked")
        open_action(w, "retry")
        assert w.read_texts("dialog .calls .url") == [f"{url}/hang"]
        for chinese in use_each_language(w, "#/transaction/trip", "force-stop"):
            w.text(".decider", "可能已经发生" if chinese else "commit decides, and it may have happened")
            w.text(".waits-for", "查询调用方" if chinese else "Query of the caller's commit")
            assert not re.search(r"TCC|(?<![:\d])00(?![:\d])", w.text("main", "reserveSeat").text)
            w.save_screenshot(f"{'zh' if chinese else 'en'}-caller")
            open_action(w, "force")
            w.text("dialog .warning", "可能已经发生" if chinese else "may have happened")
        close_dialog(w)
        open_action(w, "back")
        w.text("dialog", "unless the caller has committed")
        close_dialog(w)
        open_action(w, "back-unasked")
        w.text("dialog .warning", "may have happened")
        assert w.read_texts("dialog .calls .url") == [f"{url}/release"]
        apply_dialog(w)
        w.text(".title .badge", "Rolled back")
        w.text(".outcome", "then mark it as reviewed")
        assert paths == ["/hang", "/release"]

        w.open("#/transaction/unasked")
        w.click("[data-key=correct]", "Correct")
        w.type("dialog input[name=url]", f"{url}/s500")
        assert not w.find("dialog [name=payload]")
        apply_dialog(w)
        w.until("the corrected query", lambda: "/s500" in paths)


def retry_says_when_there_is_nothing_to_retry(w: World) -> None:
    with run_service() as (url, _), use_narrow_node(w):
        w.api("POST", "/transaction/saga", {"xid": "approval", "steps": [
            {"branch": "approve", "actionUrl": f"{url}/s202", "acknowledgeMs": HOUR_MS}]})
        for chinese in use_each_language(w, "#/transaction/approval", "nothing-to-retry"):
            w.text(".waits-for", "等待参与者确认" if chinese else "acknowledgement")
            open_action(w, "retry")
            w.text("dialog .idle", "没有可重试的调用" if chinese else "nothing to retry")
            assert not w.find("dialog [type=submit]")[0].is_enabled()


def rows_of_all_namespaces_follow_a_bulk_retry(w: World) -> None:
    with use_narrow_node(w):
        for namespace in "bank", SHOP:
            w.api("POST", "/transaction/begin", {"xid": "order", "timeoutMs": 0}, namespace=namespace)
            w.api("POST", "/transaction/order/pause", {"by": "ann", "reason": "a test"}, namespace=namespace)
        w.open("#/transactions?status=SUSPENDED&scope=all")
        expect_rows(w, "order", "order")
        w.click("button.many", "")
        w.text("dialog", "Transactions affected: 2")
        w.text("dialog .namespace", "All namespaces")
        w.select("act", "retry")
        apply_dialog(w)
        w.until("both rows change", lambda: w.read_texts(".tx-state") == ["Active", "Active"])


def searches_and_filters_show_what_they_find(w: World) -> None:
    with use_narrow_node(w):
        for xid, namespace in ("here", ""), ("there", SHOP):
            w.api("POST", "/transaction/begin", {"xid": xid, "businessKey": "order-7", "timeoutMs": 0}, namespace=namespace)
        w.api("POST", "/transaction/commit", {"xid": begin(w, "done")["xid"]})
        for xid, retry_limit in ("stuck-1", 1), ("stuck-2", 1), ("failing-1", 0), ("failing-2", 0):
            submit_failing_saga(w, xid, retry_limit=retry_limit)
            await_failures(w, xid)
        w.open("#/namespaces")
        w.click(".namespaces a[href*='failing=true']", "2")
        expect_rows(w, "failing-1", "failing-2")

        w.type("input[name=find]", "order-7" + ENTER)
        expect_rows(w, "order-7", "order-7")
        w.text(".tx", SHOP)

        w.open("#/transactions?attention=true")
        expect_rows(w, "stuck-1", "stuck-2", "failing-1", "failing-2")
        w.type("input[name=prefix]", "done" + ENTER)
        w.text(".empty", "No transactions")
        assert w.read_texts(".tabs [aria-current]") == ["Needs attention"]
        w.save_screenshot("en-attention-filter")
        w.click(".chip", "Needs attention")
        expect_rows(w, "done")

        w.open("#/transactions")
        w.type("input[name=text]", w.text(".tx-why", "failed once").text + ENTER)
        expect_rows(w, "stuck-1", "stuck-2")
        w.click("input[aria-label$=stuck-2]", "")
        assert [tx["xid"] for tx in json.loads(download_export(w, "json"))] == ["stuck-2"]


def a_cause_is_shown_in_chinese(w: World) -> None:
    with run_service() as (url, _), use_narrow_node(w):
        w.api("POST", "/transaction/saga", {"xid": "订单", "steps": [
            {"branch": "审批", "actionUrl": f"{url}/s202", "acknowledgeMs": 1}]})
        for chinese in use_each_language(w, "#/transaction/订单", "cause"):
            w.text(".note .cause", "审批 失败：未按时收到确认" if chinese else "审批 has failed: No acknowledgement came in time")
            assert not chinese or "acknowledgement" not in w.text("main", "").text
        for chinese in use_each_language(w, "#/transactions", "statuses"):
            w.text(".tx", "订单")
            active, running = w.read_texts("option[value=ACTIVE], option[value=RUNNING]")
            assert not chinese or not set(active) & set(running)


def hosts_that_only_fail_come_first(w: World) -> None:
    with run_service() as (good, _), run_service() as (broken, _), run_service() as (hanging, _), use_narrow_node(w):
        for xid, url, fields in ("a", f"{broken}/s500", {}), ("b", f"{hanging}/hang", {"callTimeoutMs": 100}), ("c", good, {}):
            w.api("POST", "/transaction/saga", {"xid": xid, **SLOW, **fields, "steps": [{"actionUrl": url}]})
        for chinese in use_each_language(w, "#/participants", "failing-hosts"):
            w.until("three hosts", lambda: w.read_texts("tbody b")[2] == good)
            assert w.read_texts("tbody .badge.bad") == ["调用失败" if chinese else "Failing"] * 2


def a_dead_node_is_announced_on_every_page(w: World) -> None:
    with use_narrow_window(w):
        leader = w.leader()
        w.open("#/transactions", node=leader)
        w.text(".state .good", "Leader: ")
        victim = (leader + 1) % 3
        w.cluster.nodes[victim].kill()
        for page in "transactions", "audit":
            w.browser.execute_script("location.hash = arguments[0]", f"#/{page}")
            w.text(".banner", f"Down or unreachable: node-{victim + 1}")
            assert not w.find(".state .good")
        w.save_screenshot("en-node-down")
        w.goes_on()


def a_login_is_offered_only_what_its_roles_allow(w: World) -> None:
    with use_narrow_node(w, secure=True):
        for namespace in "shop", "bank":
            submit_failing_saga(w, f"of-{namespace}", namespace)
            await_failures(w, f"of-{namespace}", namespace)
        added = w.cluster.ctl("--json", "identity", "add", "olga", "--role", "operator@shop", "--role", "viewer@bank", check=True)
        w.open("#/transaction/of-bank?namespace=bank")
        w.type("input[name=token]", json.loads(added.stdout)["token"] + ENTER)
        w.text(".acts button", "Force stop")
        assert w.find(".branch button") and not w.find(".acts button:enabled, .branch button:enabled")
        w.save_screenshot("en-viewer")
        w.browser.execute_script("location.hash = '#/participants'")
        w.text("tbody", w.bank_a)
        w.browser.execute_script("location.hash = '#/transactions?status=SUSPENDED&scope=all'")
        expect_rows(w, "of-shop", "of-bank")
        w.click("button.many", "")
        w.text("dialog .forbidden", "may not change them: 1")
        assert w.read_texts("dialog .preview .grow") == ["of-shop"] and not w.find("dialog input[name=by]")[0].is_displayed()
        w.select("act", "force")
        w.save_screenshot("en-bulk-roles")
        apply_dialog(w)
        assert w.api("GET", "/audit?xid=of-shop", namespace="shop")["acts"][0]["by"] == "olga"


def a_restored_transaction_is_settled_by_its_evidence(w: World) -> None:
    with Postgres() as pg, run_service() as (url, paths), use_narrow_node(w) as node:
        w.api("PUT", "/resource/bank", pg.resource)
        begin(w, "transfer", mode="XA")
        w.api("POST", "/transaction/branch", {"xid": "transfer", "branch": "notify", "confirmUrl": f"{url}/confirm",
                                              "cancelUrl": f"{url}/cancel"})
        w.api("POST", "/resource/bank/test", {})
        pg.execute(f"commit prepared '{begin_at_bank(w, pg, 'event')[0]}'")
        w.api("POST", "/transaction/branch", {"xid": "event", "branch": "notify", "confirmUrl": f"{url}/deliver",
                                              "cancelUrl": f"{url}/cancel"})
        node.stop()
        subprocess.run([node.program, "recover", "--id", "1", "--data", node.data, "--accept-lost-entries",
                        "--raft-address", f"127.0.0.1:{w.cluster.peers[0]}"], check=True, capture_output=True)
        w.cluster.start()
        w.cluster.open_restored()
        w.until("doubts", lambda: w.api("GET", "/transactions/counts")["outcomes"]["IN_DOUBT"] == 2)
        for chinese in use_each_language(w, "#/transactions", "legend"):
            w.text(".legend", "请核对证据" if chinese else "then commit, roll back or continue it")
        for chinese in use_each_language(w, "#/transaction/transfer", "settle"):
            open_action(w, "rollback")
            assert w.read_texts("dialog .calls .url") == [f"{url}/cancel"]
            w.text("dialog .warning", "原集群" if chinese else "unfinished at a restore")
        apply_dialog(w)
        w.text(".title .badge", "Unverified")

        w.open("#/transaction/event")
        open_action(w, "rollback")
        w.text("dialog", "The databases are asked first")
        sign_dialog(w)
        w.click("dialog [type=submit]", "")
        w.text(".override", "at bank is COMMITTED")
        close_dialog(w)
        open_action(w, "commit")
        assert w.read_texts("dialog .calls .url") == ["xa://bank", "xa://bank", f"{url}/deliver"]
        apply_dialog(w)
        w.text(".title .badge", "Committed")
        assert paths == ["/cancel", "/deliver"]
        w.cluster.ctl("--namespace", "shop", "resource", "assign", "bank", check=True)
        for chinese in use_each_language(w, "#/databases", "owner"):
            w.text("[data-key=bank] h2", "属于 shop" if chinese else "belongs to shop")


def a_list_says_that_it_is_cut(w: World) -> None:
    with use_narrow_node(w):
        for i in range(11):
            w.api("POST", f"/transaction/{begin(w, f'paused-{i}')['xid']}/pause", {"by": "ann", "reason": "a test"})
        w.open("#/overview")
        w.text(".first-rows", "Only the first 10 are shown")
        w.save_screenshot("en-first-rows")


TESTS = [
    roll_back_lists_the_compensations, a_caller_that_hangs_is_explained_and_can_be_compensated,
    retry_says_when_there_is_nothing_to_retry, rows_of_all_namespaces_follow_a_bulk_retry,
    searches_and_filters_show_what_they_find, a_cause_is_shown_in_chinese, hosts_that_only_fail_come_first,
    a_dead_node_is_announced_on_every_page, a_login_is_offered_only_what_its_roles_allow,
    a_restored_transaction_is_settled_by_its_evidence, a_list_says_that_it_is_cut,
]
