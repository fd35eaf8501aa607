"""Browser tests of health, namespaces, locks, filters, exports and the API reference; browser.py runs them.

Each has an empty node of its own."""
import csv
import glob
import io
import json
import re
import signal
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import Any

from databases import Postgres
from processes import free_ports
from reverse_proxy import run_proxy
from world import World

ENTER = "\ue007"
SHOP = "华东 商店"
EVIL = "<img src=x onerror=alert(1)>"


def submit_failing_saga(w: World, xid: str, namespace: str = "", retry_limit: int = 1) -> None:
    """Its step fails once.  Then it is suspended, or without a limit waits ten minutes for the next call."""
    step = {"branch": "pay", "actionUrl": f"{w.bank_a}/old", "compensateUrl": f"{w.bank_a}/compensate",
            "payload": {"account": "alice", "amount": -1}, "retryLimit": retry_limit}
    w.api("POST", "/transaction/saga", {"xid": xid, "onFailure": "retry", "retryBaseMs": 600000, "retryCapMs": 600000,
                                        "retryJitter": 0, "steps": [step]}, namespace=namespace)


def begin(w: World, xid: str, **fields: Any) -> Any:
    return w.api("POST", "/transaction/begin", {"xid": xid, "timeoutMs": 0, **fields})


def sign_dialog(w: World) -> None:
    w.type("dialog input[name=reason]", "a test")
    if not w.cluster.token:
        w.type("dialog input[name=by]", "ann")


def download_export(w: World, extension: str) -> bytes:
    folder = tempfile.mkdtemp(dir=w.dir)
    w.browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": folder})
    w.click("button.export", "")
    w.select("format", extension)
    w.save_screenshot("export")
    w.click("dialog [type=submit]", "")
    return bytes(w.until("the file", lambda: Path(glob.glob(f"{folder}/assent-*.{extension}")[0]).read_bytes()))


def download_csv(w: World) -> list[dict[str, str]]:
    data = download_export(w, "csv")
    assert data.startswith(b"\xef\xbb\xbf"), "without a byte order mark Excel garbles Chinese"
    return list(csv.DictReader(io.StringIO(data.decode("utf-8-sig"), newline="")))


def set_time(w: World, name: str, us: int) -> None:
    """The keys that a datetime-local input takes depend on the locale."""
    w.browser.execute_script(
        "const input = document.querySelector(`input[name=${arguments[0]}]`);"
        "input.value = arguments[1]; input.dispatchEvent(new Event('change'))",
        name, time.strftime("%Y-%m-%dT%H:%M:%S", time.localtime(us // 10**6)))


def expect_unknown_state(w: World) -> None:
    w.text(".state", "State unknown")
    w.text(".banner", "not responding")
    w.text(".need", "The current state is unknown")
    assert not w.find(".badge.good, .drawing .leads")
    assert not re.search("Nothing needs|Gateway", w.read_texts("body")[0])


def it_works_below_a_prefix_and_a_502_is_not_healthy(w: World) -> None:
    with w.use_single_node() as node, run_proxy("/ops/assent", node.ports["http"]) as proxy:
        w.browser.get(proxy.url + "/")
        w.text(".state .good", "Leader: node-1")
        assert w.browser.current_url.startswith(proxy.url + "/console/")
        w.click(".nav a", "Transactions")
        w.text(".empty", "No transactions")
        begin(w, "through-the-proxy")
        w.click(".tx", "through-the-proxy")  # by the event stream
        w.click(".acts button", "Roll back")
        sign_dialog(w)
        w.click("dialog [type=submit]", "")
        w.text(".title .badge", "Rolled back")
        w.click(".nav a", "Overview")
        w.text(".empty", "Nothing needs attention")
        node.kill()
        expect_unknown_state(w)
        w.save_screenshot("unknown-overview")
        w.click(".nav a", "Cluster")
        w.text(".member .badge", "Unknown")
        assert set(proxy.strays) <= {"/favicon.ico"}, proxy.strays
        w.no_complaint()


def a_node_that_hangs_is_not_healthy(w: World) -> None:
    with w.use_single_node() as node:
        w.open("#/overview")
        w.text(".empty", "Nothing needs attention")
        node.process.send_signal(signal.SIGSTOP)
        expect_unknown_state(w)
        node.process.send_signal(signal.SIGCONT)
        w.text(".state .good", "Leader: node-1")
        w.text(".empty", "Nothing needs attention")
        w.no_complaint()


def trouble_in_another_namespace_is_announced_and_reached(w: World) -> None:
    with w.use_single_node():
        begin(w, "harmless")
        submit_failing_saga(w, "order-1", SHOP)
        submit_failing_saga(w, "order-2", SHOP, retry_limit=0)
        w.api("POST", "/transaction/begin", {"timeoutMs": 0}, namespace=EVIL)
        w.open("#/overview")
        w.text(".need", "1 suspended · 1 failing")
        w.text(".figure", "0\npending calls")
        w.save_screenshot("other-namespace")
        w.click(".nav a", "Namespaces")
        w.text(".namespaces", EVIL)
        assert w.read_texts(".namespaces tbody tr:first-child td") == [SHOP, "1", "1", "0", "2", "1", "2"]
        w.text(".figure", "4\nstored transactions")
        w.save_screenshot("namespaces")
        assert [row["namespace"] for row in download_csv(w)] == ["", EVIL, SHOP]
        w.click(".namespaces a", SHOP)
        w.text(".need", "Action of pay has failed")
        w.text(".figure", "1\npending calls")
        w.click(".need", "order-2")
        w.text(".note", "has failed 1 time;")
        w.text(".recent-calls", "Call 1")  # by the event stream
        w.save_screenshot("failed-once")
        link = w.browser.current_url
        w.browser.execute_script("history.go(-2)")
        w.text(".namespaces tr", "Default namespace\nselected")
        w.browser.get(link)
        w.text("h1", "order-2")
        w.find("input[name=namespace]")[0].send_keys("长" * 16 + ENTER)
        w.text(".toast", "at most 47 bytes")
        w.no_complaint()


def a_tenant_lands_in_its_namespace_and_sees_no_other(w: World) -> None:
    def ctl(*args: str) -> None:
        w.cluster.ctl(*args, check=True)

    with w.use_single_node(secure=True):
        ctl("--namespace", SHOP, "txn", "begin", "xid=of-the-shop", "timeoutMs:=0")
        ctl("--namespace", "bank", "txn", "begin", "xid=of-the-bank", "timeoutMs:=0")
        ctl("identity", "add", "legacy", "--role", "client@", "--role", f"viewer@{SHOP}")
        w.open("#/identities")
        w.type("input[name=token]", w.cluster.token + ENTER)
        w.text("[data-key=legacy]", "Default namespace: client")
        w.click("[data-key=legacy] button", "Change")
        sign_dialog(w)
        w.save_screenshot("identity")
        w.click("dialog button", "Save")
        w.text(".toast", "Saved")
        w.click("button", "Add an identity")
        w.type("dialog input[name=identity]", "legacy")
        w.select("role", "")
        w.type("dialog textarea", f"client@{SHOP}")
        sign_dialog(w)
        w.click("dialog button", "Save")
        w.text("dialog .note", "legacy exists already")
        assert w.read_texts("[data-key=legacy] .badge") == ["Default namespace: client", f"{SHOP}: viewer"]
        w.type("dialog input[name=identity]", "shop")
        w.click("dialog button", "Save")
        token = w.text("#token", "assent-").text
        w.click("dialog button", "I have saved it")
        w.browser.execute_script("window.before = true")
        w.click("button", "Log out")
        w.until("a fresh page", lambda: not w.browser.execute_script("return window.before"))
        w.type("input[name=token]", token + ENTER)
        w.text(".top .namespace", SHOP)
        w.text(".empty", "Your namespaces have no suspended")
        w.text(".figure", "1\nunfinished")
        assert not {"Databases", "Identities"} & set(w.read_texts(".nav a"))
        w.save_screenshot("tenant")
        w.click(".nav a", "Namespaces")
        w.text(".namespaces", SHOP)
        assert "bank" not in w.read_texts("body")[0]
        w.click(".nav a", "Cluster")
        w.text(".empty", 'Warnings need the role "operator"')
        w.no_complaint()


def locks_show_their_holders_and_waiters(w: World) -> None:
    row = "jdbc:mysql://db/库存^^^item^^^7"
    with w.use_single_node():
        for xid, resource, mode in (("reader-1", row, "shared"), ("reader-2", row, "shared"), ("writer", row, "exclusive"),
                                    ("other", "account:" + EVIL, "exclusive")):
            begin(w, xid)
            w.api("POST", "/freeze", {"xid": xid, "resource": resource, "mode": mode, "waitMs": 600000})
        w.open("#/locks")
        w.text(".locks", "account:" + EVIL)
        assert w.read_texts(".locks tbody tr:first-child .holders a") == ["reader-1", "reader-2"]
        assert w.read_texts(".locks .waiters a") == ["writer"]
        w.save_screenshot("locks")
        assert [(r["xid"], r["status"]) for r in download_csv(w) if r["resource"] == row] == [
            ("reader-1", "GRANTED"), ("reader-2", "GRANTED"), ("writer", "WAITING")]
        w.click(".locks a", "writer")
        w.text(".own-locks", "waiting")
        w.save_screenshot("own-locks")
        w.click(".own-locks a", row)
        w.text(".locks", "1 waiting")
        assert len(w.find(".locks tbody tr")) == 1
        w.no_complaint()


def lists_are_filtered_by_time_and_exported_as_text(w: World) -> None:
    keys = {"=HYPERLINK(1)": "'=HYPERLINK(1)", "+1": "'+1", "@a": "'@a", "-2+3": "'-2+3", "'quoted": "''quoted",
            "00123456789012345678": "'00123456789012345678", '订单 "7", a': '订单 "7", a'}
    with w.use_single_node():
        begin(w, "early")
        w.api("POST", "/transaction/early/pause", {"by": "ann", "reason": "too early"})
        border = (time.time_ns() // 10**9 + 1) * 10**6
        w.until("the next second", lambda: time.time_ns() // 1000 > border + 100000)
        for i, key in enumerate(keys):
            begin(w, f"late-{i}", businessKey=key)
        w.api("POST", "/transaction/late-0/pause", {"by": "ann", "reason": "=1+1"})
        w.open("#/transactions")
        w.text(".tx", "early")
        set_time(w, "fromUs", border)
        w.text(".end", f"{len(keys)} in total")
        w.save_screenshot("period")
        rows = download_csv(w)[::-1]
        assert [r["businessKey"] for r in rows] == list(keys.values()), rows
        assert re.fullmatch(r"\d{4}-\d\d-\d\dT[\d:.]+Z", rows[0]["created"]) and rows[0]["finished"] == ""
        assert json.loads(download_export(w, "json")) == w.api("GET", f"/transactions?fromUs={border}")["transactions"]
        w.select("period", "3600000")
        w.text(".tx", "early")
        set_time(w, "toUs", border)
        w.text(".end", "1 in total")
        w.open(f"#/audit?fromUs={border}")
        w.text("td", "=1+1")
        w.save_screenshot("audit")
        assert [r["reason"] for r in download_csv(w)] == ["'=1+1"]
        w.open(f"#/audit?toUs={border}")
        w.text("td", "too early")
        assert "=1+1" not in w.read_texts("td")
        w.no_complaint()


def a_workflow_shows_its_steps(w: World) -> None:
    with w.use_single_node():
        w.api("POST", "/transaction/workflow/prepare", {"xid": "trip", "name": "book-trip", "data": {"to": "上海"}})
        for branch, status, data in ("flight", "SUCCEEDED", {"seat": "14C"}), ("hotel", "FAILED", EVIL):
            w.api("POST", "/transaction/workflow/step",
                  {"xid": "trip", "branch": branch, "op": "action", "status": status, "data": data})
        w.open("#/transaction/trip")
        w.text("[data-key='flight/action']", "14C")
        w.text("[data-key='hotel/action'] .badge", "Failed")
        w.text(".workflow", "上海")
        assert w.read_texts(".gantt-row > span") == ["flight/action", "hotel/action"]
        assert "No branches" not in w.read_texts("body")[0]
        w.save_screenshot("workflow")
        w.no_complaint()


def a_business_type_is_replaced_only_after_a_question(w: World) -> None:
    with w.use_single_node():
        w.api("PUT", "/business/transfer", {"mode": "SAGA", "steps": [{"branch": "a"}]})
        w.open("#/catalogue")
        w.click("button", "Define a type")
        w.type("dialog input[name=businessType]", "transfer")
        sign_dialog(w)
        w.click("dialog button", "Save")
        w.text("dialog .note", "transfer exists already")
        assert w.api("GET", "/business/transfer")["mode"] == "SAGA"
        w.save_screenshot("replace")
        w.click("dialog .replace", "Replace transfer")
        w.click("dialog button", "Save")
        w.text("[data-key=transfer] .badge", "TCC")
        w.no_complaint()


def a_broker_is_registered_and_shows_its_failures(w: World) -> None:
    with w.use_single_node():
        w.open("#/databases")
        w.click("button", "Register a broker")
        w.type("dialog input[name=resource]", "events")
        w.type("dialog input[name=address]", f"127.0.0.1:{free_ports(1)[0]}")
        w.select("tls", "disable")
        sign_dialog(w)
        w.click("dialog button", "Save")
        w.text("[data-key=events] .db-health", "no messages")
        assert w.api("GET", "/resource/events")["kind"] == "kafka"
        w.api("POST", "/transaction/message", {"steps": [{"actionUrl": "kafka://events/orders"}]})
        w.text("[data-key=events] .db-health", "Failed")
        assert "Prepared branches" not in w.read_texts("[data-key=events] button")
        w.save_screenshot("broker")
        w.no_complaint()


def the_cluster_page_shows_the_warnings_of_the_log(w: World) -> None:
    with w.use_single_node():
        submit_failing_saga(w, EVIL)
        w.open("#/cluster")
        w.text(".warnings tr", EVIL)
        w.save_screenshot("warnings")
        w.no_complaint()


def the_warnings_of_a_node_are_translated(w: World) -> None:
    source = (Path(__file__).resolve().parents[2] / "node/api/http/local.c").read_text(encoding="utf-8")
    function = source[source.index("static void put_warnings"):source.index('"stateBytes')]
    texts = re.findall(r'"([a-z][^"]*)"', function) + re.findall(r'#define DISK_STALLED "(.*)"', source)
    with w.use_single_node("--min-free-mb", "1048576"):
        w.open("#/overview")
        w.text(".need", "less free space")
        w.select("language", "zh")
        w.text(".need", "磁盘剩余空间")
        w.browser.execute_script("location.hash = '#/cluster'")
        w.text(".note", "磁盘剩余空间")
        shown = w.browser.execute_script(
            "return import(new URL('text.js', location)).then(m => arguments[0].map(m.translateSentence))", [*texts, "unknown"])
        assert len(texts) > 10 and [text for text in shown if text.isascii()] == ["unknown"], shown
        w.select("language", "en")


def the_reference_describes_every_route(w: World) -> None:
    with w.use_single_node():
        with urllib.request.urlopen(f"{w.cluster.nodes[0].url}/api/v1/openapi.json") as response:
            routes = sum(len(methods) for methods in json.load(response)["paths"].values())
        w.open("#/reference")
        w.until("all routes", lambda: len(w.find(".operation")) == routes)
        w.save_screenshot("reference")
        w.type("input[name=route]", "post freeze")
        w.click(".operation summary", "/api/v1/freeze")
        w.text(".operation pre", f"curl -X POST '{w.cluster.nodes[0].url}/api/v1/freeze'")
        cells = w.read_texts(".operation[open] td")
        assert "resource required" in cells and "GRANTED | WAITING | TIMED_OUT | NONE" in cells, cells
        w.save_screenshot("reference-route")
        w.open("#/reference")
        w.text(".operation", "/api/v1/transaction/begin")
        w.browser.execute_script("document.querySelectorAll('.operation').forEach(e => e.open = true)")
        w.until("all details", lambda: w.browser.execute_script(
            "return document.querySelectorAll('.operation pre').length") == routes)
        assert not re.search(r"undefined|\[object", w.read_texts("main")[0])
        w.no_complaint()


def the_diagram_shows_the_newest_of_many_events(w: World) -> None:
    nodes = ["shop", "bank", "仓库"]
    with w.use_single_node():
        clocks: dict[str, dict[str, int]] = {node: {} for node in nodes}
        for i in range(420):  # more than two pages; every fourth event receives a message
            node = nodes[i * i // 2 % 3]
            seen = clocks[nodes[i % 3]] if i % 4 == 0 else {}
            clocks[node] = {n: max(clocks[node].get(n, 0), seen.get(n, 0)) + (n == node) for n in nodes}
            w.api("POST", "/timestamp/sync", {"eventId": f"order-2024-000{i}", "sourceNodeId": node,
                                              "vectorClock": {n: c for n, c in clocks[node].items() if c}})
        w.open("#/clocks")
        last = w.text(".spacetime .name", "419")
        assert w.read_texts(".spacetime .name") == [f"order-…000{i}" for i in range(360, 420)]
        assert last.rect["x"] < w.browser.execute_script("return innerWidth"), "the newest event is in sight"
        w.click(".event[aria-label^=order-2024-000414] circle", "")
        w.text(".chosen-events td", "order-2024-000414")
        assert w.find(".event.unrelated")
        w.save_screenshot("diagram")
        w.open(f"#/clocks?toUs={w.api('GET', '/timestamp/events?limit=4')['events'][3]['timeUs']}")
        w.until("three events", lambda: len(w.find(".spacetime .event")) == 3)
        w.no_complaint()


def the_pages_are_translated(w: World) -> None:
    with w.use_single_node():
        submit_failing_saga(w, "订单-4711", SHOP)
        w.api("POST", "/transaction/workflow/prepare", {"xid": "行程", "name": "预订"})
        w.api("POST", "/transaction/workflow/step", {"xid": "行程", "branch": "机票", "op": "action", "status": "SUCCEEDED"})
        w.api("POST", "/freeze", {"xid": begin(w, "订单-1")["xid"], "resource": "账户:7"})
        for event, node in ("已下单并等待付款确认", "商店"), ("已付款", "银行"):
            w.api("POST", "/timestamp/event", {"eventId": event, "node": node})
        w.open("#/overview")
        w.select("language", "zh")
        for page, text in (("overview", "1 个已挂起"), ("namespaces", "已存储的事务"), ("locks", "排他"), ("transactions", "导出"),
                           ("transaction/行程", "步骤（1）"), ("cluster", "订单-4711"), ("clocks", "向量时钟：["),
                           ("reference", "/api/v1/namespaces")):
            w.text(".nav a", "概览")
            w.browser.execute_script("location.hash = arguments[0]", "#/" + page)
            shown = w.text("main", text).text
            assert not re.search(r"\b(ns|lock|log|need|space|period|step)\.\w|\{n\b", shown), page
            w.save_screenshot("zh-" + page.split("/")[0])
        w.select("language", "en")
        w.no_complaint()


def archived_transactions_are_shown_and_an_outage_is_stated(w: World) -> None:
    with Postgres() as pg, w.use_single_node():
        w.api("PUT", "/resource/history", {"kind": "postgresql", "address": pg.address, "database": "postgres", "user": "assent"})
        w.api("PUT", "/archive", {"resource": "history", "keepMs": 0, "retentionDays": 400})
        step = {"branch": "pay", "actionUrl": f"{w.bank_a}/action", "compensateUrl": f"{w.bank_a}/compensate",
                "payload": {"account": "alice", "amount": 1}}
        w.api("POST", "/transaction/saga", {"xid": "old-order", "businessKey": "订单-7", "steps": [step]})
        begin(w, "new-order")
        w.until("it shrinks", lambda: w.api("GET", "/transaction/old-order?archive=false").get("archived"))
        w.open("#/cluster")
        w.text(".archive-state", "Working")
        w.type("input[name=find]", "订单-7" + ENTER)
        w.text(".badge.archived", "Archived")
        w.text(".branch", "pay")
        w.save_screenshot("archived")
        w.open("#/transactions")
        w.text(".tx", "Archived · SAGA")
        w.save_screenshot("archived-list")
        for prefix, found in ("old-", ["old-order"]), ("%E8%AE%A2", ["old-order"]), ("new", ["new-order"]), ("%25", []):
            assert [tx["xid"] for tx in w.api("GET", f"/transactions?prefix={prefix}")["transactions"]] == found

        pg.stop()
        w.api("POST", "/transaction/commit", {"xid": "new-order"})
        w.select("language", "zh")
        for page, css, text in (("transactions", ".archive-note", "仅显示集群中保留的内容"), ("transactions", ".tx", "new-order"),
                                ("transaction/old-order", ".archive-note", "只能显示其结果"),
                                ("transaction/other", ".empty", "归档暂时无法读取"),
                                ("audit", ".archive-note", "归档暂时无法读取"), ("clocks", ".archive-note", "归档暂时无法读取"),
                                ("cluster", ".archive-state", "无法写入"), ("overview", ".figures", "100.0 %")):
            w.text(".nav a", "概览")
            w.browser.execute_script("location.hash = arguments[0]", "#/" + page)
            w.text(css, text)
            w.save_screenshot("outage-" + page.replace("/", "-"))
        w.select("language", "en")
        w.text(".nav a", "Overview")
        w.open("#/transactions")
        w.text(".archive-note", "The archive is unavailable")
        w.save_screenshot("outage")
        pg.start()
        w.click(".archive-note button", "")
        w.text(".tx", "订单-7")
        assert not w.find(".archive-note")
        w.no_complaint()


def an_incident_is_found_and_explained(w: World) -> None:
    def step(branch: str, action: str = "action", undo: str = "compensate") -> dict[str, Any]:
        return {"branch": branch, "actionUrl": f"{w.bank_a}/{action}", "compensateUrl": f"{w.bank_a}/{undo}",
                "payload": {"account": "alice", "amount": 1}}

    with Postgres() as pg, w.use_single_node() as node:
        w.api("POST", "/transaction/saga?waitMs=9000", {"xid": "old", "steps": [step("a"), step("b"), step("c")]})
        w.until("its end", lambda: w.api("GET", "/transaction/old")["status"] == "COMMITTED")
        node.stop()  # which loses its events
        w.cluster.start()
        begin(w, "outer")
        begin(w, "inner", parent="outer", branches=[{"branch": EVIL, "confirmUrl": f"{w.bank_b}/c", "cancelUrl": ""}])
        begin(w, "innermost", parent="inner")
        submit_failing_saga(w, "order-1", SHOP)
        submit_failing_saga(w, "order-2")
        w.api("POST", "/transaction/saga", {"xid": "stuck", "steps": [
            step("pay", undo="moved"), {**step("ship"), "payload": {"account": "alice", "amount": -10**9}}]})
        w.api("PUT", "/resource/up", pg.resource)
        w.api("PUT", "/resource/down", {**pg.resource, "address": f"127.0.0.1:{free_ports(1)[0]}"})

        w.open("#/transaction/old")
        w.text(".graph", "Committed")
        bars = w.browser.execute_script("return [...document.querySelectorAll('.gantt-row i.first')].map("
                                        "e => ['--at', '--to'].map(n => parseFloat(e.style.getPropertyValue(n))))")
        assert [bar[0] for bar in bars] == [0, bars[0][1], bars[1][1]] and 0 < bars[0][1] < bars[2][1], bars
        w.save_screenshot("older-saga")
        w.browser.execute_script("location.hash = '#/transaction/stuck'")
        assert "HTTP 404" in w.text(".note.bad", "undoing pay has failed").text
        w.save_screenshot("stuck-rollback")
        w.browser.execute_script("location.hash = '#/transaction/inner'")
        for kind, text in ("parent", "outer"), ("child", "innermost"), ("participant", EVIL):
            w.text(f".vertex.{kind}", text)
        w.save_screenshot("graph")
        w.click(".nav a", "Overview")
        w.text(".need", "HTTP 404")
        w.text(".need", "order-2")
        w.until("the saga in the chart", lambda: w.browser.execute_script(
            "return Object.values(Chart.instances)[0].data.datasets[0].data.some(n => n > 0)"))
        w.save_screenshot("overview")
        w.click("a", "Show the list")
        w.text(".tabs [aria-current]", "Needs attention")
        w.text(".end", "3 in total")
        assert w.read_texts(".tx b") == ["stuck", "order-2", "order-1"] and "HTTP 404" in w.read_texts(".tx-why")[0]
        w.save_screenshot("attention")
        w.click(".nav a", "Databases")
        w.text("[data-key=up] .db-health .good", "")
        w.text("[data-key=down] .db-health .badge.bad", "")
        w.save_screenshot("database-health")
        w.type("input[name=find]", "order-" + ENTER)
        w.text(".tx", SHOP)
        assert w.read_texts(".tx b") == ["order-2", "order-1"]
        w.save_screenshot("search")
        w.click(".tx", "order-1")
        w.text("h1", "order-1")
        w.select("language", "zh")
        w.text(".vertex.self", "本事务")
        w.save_screenshot("zh-graph")
        w.select("language", "en")
        w.text(".nav a", "Overview")
        w.no_complaint()


TESTS = [
    an_incident_is_found_and_explained,
    it_works_below_a_prefix_and_a_502_is_not_healthy, a_node_that_hangs_is_not_healthy,
    trouble_in_another_namespace_is_announced_and_reached, a_tenant_lands_in_its_namespace_and_sees_no_other,
    locks_show_their_holders_and_waiters, lists_are_filtered_by_time_and_exported_as_text, a_workflow_shows_its_steps,
    a_business_type_is_replaced_only_after_a_question, the_cluster_page_shows_the_warnings_of_the_log,
    the_reference_describes_every_route, the_diagram_shows_the_newest_of_many_events, the_pages_are_translated,
    archived_transactions_are_shown_and_an_outage_is_stated, the_warnings_of_a_node_are_translated,
    a_broker_is_registered_and_shows_its_failures,
]
