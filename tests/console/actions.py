"""Browser tests of actions, lists, links and logins; browser.py runs them.

Most use a namespace of their own on the shared cluster."""
import json
import re
import shlex
import subprocess
from pathlib import Path
from typing import Any

from databases import Postgres
from operations import WHY, await_applied, use_each_language
from pages import ENTER, begin, download_csv, download_export, sign_dialog, submit_failing_saga
from participant import Participant
from processes import free_ports
from reports import HOUR_MS, KEY, apply_dialog, close_dialog, expect_rows, open_action, run_service
from stories import submit_saga
from world import World


def go(w: World, page: str) -> None:
    w.browser.execute_script("location.hash = arguments[0]", page)


def register_step(w: World, xid: str, url: str, namespace: str) -> None:
    w.api("POST", "/transaction/begin", {"xid": xid, "timeoutMs": 0}, namespace=namespace)
    w.api("POST", "/transaction/step", {"xid": xid, "branch": "b1", "step": "reserve", "cancelUrl": f"{url}/release",
                                        "signingKey": KEY}, namespace=namespace)


def a_rollback_is_refused_if_the_saga_has_moved_on(w: World) -> None:
    with run_service() as (url, paths):
        w.api("POST", "/transaction/saga", {"xid": "moving", "steps": [
            {"branch": "reserve", "actionUrl": f"{url}/reserve", "compensateUrl": f"{url}/release"},
            {"branch": "pay", "acknowledgeMs": HOUR_MS, "compensateUrl": f"{url}/refund"},
            {"branch": "ship", "actionUrl": f"{url}/ship", "compensateUrl": f"{url}/recall"},
            {"branch": "deliver", "acknowledgeMs": HOUR_MS}]})
        w.open("#/transaction/moving")
        w.text(".story", "pay began to wait")
        open_action(w, "back")
        assert w.read_texts("dialog .calls .url") == [f"{url}/release"]
        w.api("POST", "/transaction/acknowledge", {"xid": "moving", "branch": "pay", "outcome": "success"})
        w.text(".story", "deliver began to wait")
        sign_dialog(w)
        w.click("dialog [type=submit]", "")
        w.text("dialog .note.bad", "Nothing was changed")
        assert w.read_texts("dialog .calls .url") == [f"{url}/recall", f"{url}/refund", f"{url}/release"]
        assert paths == ["/reserve", "/ship"] and w.api("GET", "/transaction/moving")["status"] == "RUNNING"
        w.save_screenshot("en-outdated-preview")
        w.click("dialog [type=submit]", "")
        w.text(".title .badge", "Rolled back")
        assert paths[2:] == ["/recall", "/refund", "/release"]
    w.no_complaint()


def a_bulk_action_warns_as_the_single_dialog_does(w: World) -> None:
    with run_service() as (url, _):
        for xid in "first", "second":
            register_step(w, xid, url, "delegated")
            w.api("POST", "/transaction/delegate", {"xid": xid, "branch": "row", "queryUrl": f"{url}/hang", "signingKey": KEY,
                                                    "timeoutMs": HOUR_MS}, namespace="delegated")
        w.open("#/transaction/first?namespace=delegated")
        single = {}
        for action, css in ("back", "dialog p"), ("force", "dialog .warning"):
            open_action(w, action)
            single[action] = w.read_texts(css)[0]
            close_dialog(w)
        for chinese in use_each_language(w, "#/transactions?status=PREPARING&namespace=delegated", "bulk-warning"):
            w.click("button.many", "")
            w.select("act", "back")
            w.text("dialog .decider", "涉及 2 个事务" if chinese else "This concerns 2 transactions")
        assert "may have happened" in w.text("dialog .decider", single["back"]).text
        w.select("act", "force")
        assert w.read_texts("dialog .warning")[0].startswith(single["force"])
        apply_dialog(w)
    assert len(w.api("GET", "/transactions?status=STOPPED", namespace="delegated")["transactions"]) == 2
    w.no_complaint()


def an_export_has_the_rows_of_the_list_as_they_are_now(w: World) -> None:
    with run_service() as (url, _):
        for i in range(30):
            w.api("POST", "/transaction/saga", {"xid": f"order-{i:02}", "steps": [
                {"branch": "pay", "acknowledgeMs": HOUR_MS}, {"actionUrl": f"{url}/ship"}]}, namespace="export")
            w.api("POST", f"/transaction/order-{i:02}/pause", WHY, namespace="export")
        w.open("#/transactions?status=SUSPENDED&namespace=export")
        w.text(".end", "30 in total")
        w.click("button.many", "")
        w.select("act", "retry")
        apply_dialog(w)
        assert [row["status"] for row in download_csv(w)] == ["RUNNING"] * 30
        for i in range(30):
            w.api("POST", "/transaction/acknowledge", {"xid": f"order-{i:02}", "branch": "pay", "outcome": "success"},
                  namespace="export")
        ended = w.until("all commit", lambda: (
            rows := w.api("GET", "/transactions?status=COMMITTED", namespace="export")["transactions"])[29] and rows)
    assert json.loads(download_export(w, "json")) == ended
    w.no_complaint()


def sagas_behind_a_circuit_breaker_need_attention(w: World) -> None:
    with Participant(lambda call: 503) as gateway, w.use_single_node("--branch-breaker-open-ms", "600000"):
        for i in range(30):
            submit_saga(w, f"order-{i}", gateway.url, ("pay", "pay", ""))
            if i == 4:
                w.until("the breaker opens", lambda: w.api("GET", "/participants")["participants"][0]["openPaths"])
        begin(w, "healthy")
        assert len(w.api("GET", "/transactions?failing=true")["transactions"]) < 10
        w.open("#/overview")
        w.text(".need", "Circuit breaker is open")
        w.click("a", "Show the list")
        w.text(".end", "30 in total")
        w.text(".tx-why", "Circuit breaker is open")
        w.save_screenshot("en-behind-breaker")
        w.open("#/transactions?failing=true")
        w.text(".end", "30 in total")
        w.no_complaint()


def the_mode_saga_includes_declared_steps(w: World) -> None:
    with run_service() as (url, _):
        submit_saga(w, "submitted", url, ("pay", "pay", ""), namespace="modes")
        register_step(w, "declared", url, "modes")
        w.api("POST", "/transaction/begin", {"xid": "plain", "timeoutMs": 0}, namespace="modes")
        w.open("#/transactions?namespace=modes")
        w.select("mode", "SAGA")
        expect_rows(w, "submitted", "declared")
        assert [row["mode"] for row in download_csv(w)] == ["SAGA", "SAGA"]
        w.select("mode", "TCC")
        expect_rows(w, "plain")
    w.no_complaint()


def the_buttons_of_a_database_show_results_that_link_into_their_namespace(w: World) -> None:
    with Postgres() as pg, w.use_single_node():
        w.api("PUT", "/resource/bank", pg.resource)
        w.cluster.ctl("resource", "assign", "bank", "sharedWith=*", "--reason", "a test", check=True)
        w.api("POST", "/transaction/begin", {"xid": "transfer", "mode": "XA", "timeoutMs": 0}, namespace="shop")
        w.api("POST", "/transaction/branch", {"xid": "transfer", "branch": "debit", "resource": "bank"}, namespace="shop")
        prepared = w.api("GET", "/transaction/transfer", namespace="shop")["branches"][0]["preparedId"]
        pg.execute(f"begin; prepare transaction '{prepared}'")
        w.open("#/databases")
        w.text(".db-health .good", "")  # so the card has been drawn again
        for button, result in ("Test connection", "The leader connected"), ("AT tables", "Enrol a table"), (
                "Prepared branches", "transfer"):
            w.click("[data-key=bank] button", button)
            w.text("[data-key=bank] .answer", result)
        w.save_screenshot("en-prepared-branches")
        w.click(".answer a", "transfer")
        w.text("h1", "transfer")
        w.text(".top .namespace", "shop")
        w.no_complaint()


def links_keep_their_namespace(w: World) -> None:
    for namespace, key in ("", "of-the-default"), ("other", "of-the-other"):
        w.api("POST", "/transaction/begin", {"xid": "twin", "businessKey": key, "timeoutMs": 0}, namespace=namespace)
    submit_failing_saga(w, "far-away", "third", retry_limit=0)
    w.open("#/transactions?prefix=twin&namespace=")
    link = w.text("a.tx", "of-the-default").get_attribute("href")
    for address in link, link.partition("?")[0]:
        w.open("#/transaction/twin?namespace=other")
        w.text("h1", "of-the-other")
        w.browser.get(address)
        w.text("h1", "of-the-default")
    for page, text in ("overview", "Show the list"), ("participants", "Show failing transactions"):
        w.open(f"#/{page}?namespace=other")
        w.click("a", text)
        w.text(".tx", "far-away")
    w.no_complaint()


def small_things_are_right(w: World) -> None:
    w.api("POST", "/sequence/invoices", {"count": 123456}, namespace="small")
    w.api("POST", "/transaction/begin", {"xid": "100%", "timeoutMs": 0}, namespace="small")
    w.open("#/clocks?namespace=small")
    w.text("td", "123,456")
    go(w, "#/transaction/100%?namespace=small")
    w.text("h1", "100%")
    open_action(w, "force")
    sign_dialog(w)
    w.type("dialog input[name=reason]", "   ")
    w.click("dialog [type=submit]", "")
    assert w.find("dialog input[name=reason]:invalid")
    w.browser.back()
    await_applied(w)
    assert w.api("GET", "/transaction/100%25", namespace="small")["status"] == "ACTIVE"
    w.no_complaint()


def causes_and_refusals_are_shown_in_chinese(w: World) -> None:
    root = Path(__file__).resolve().parents[2]
    sources = [(root / name).read_text() for name in ("raftlog/consensus/membership.c", "node/leader/member_call.c")]
    refusals = [*re.findall(r'end\(c, ASSENT_\w+,[^;"]*"([^"]*[^" ])"', sources[0]),
                *re.findall(r'"([^"]+)"', sources[1].partition("*member_why")[2].partition("\n}")[0])]
    w.api("POST", "/transaction/saga", {"xid": "订单", "steps": [{"branch": "审批", "acknowledgeMs": 1}]}, namespace="chinese")
    for chinese in use_each_language(w, "#/overview?namespace=chinese", "overview-causes"):
        w.text(".need", "审批 失败：未按时收到确认" if chinese else "审批 has failed: No acknowledgement came in time")
    for chinese in use_each_language(w, "#/cluster", "refusal"):
        w.click(".title button:last-child", "")
        w.type("dialog input[name=id]", "1")
        w.type("dialog input[name=address]", f"127.0.0.1:{free_ports(1)[0]}")
        sign_dialog(w)
        w.click("dialog [type=submit]", "")
        w.text("dialog .note.bad", "已属于某个成员" if chinese else "belongs to a member already")
        shown = w.browser.execute_script("return import(new URL('text.js', location)).then(m => arguments[0].map("
                                         "m.translateSentence))", [re.sub("%llu|%s", "7", text) for text in refusals])
        assert len(shown) > 15 and all(text.isascii() != chinese for text in shown), shown
    w.no_complaint()


def what_a_dead_node_cannot_do_is_disabled(w: World) -> None:
    leader = w.leader()
    victim = (leader + 1) % 3
    w.open("#/cluster", node=leader)
    w.cluster.nodes[victim].kill()
    w.text(f".member[data-key='{victim + 1}']", "Down")
    assert w.read_texts(".member button:disabled") == ["Make leader"]
    w.cluster.nodes[leader].kill()
    w.text(".state", "State unknown")
    assert w.find("main button") and not w.find("main button:enabled")
    w.goes_on()
    w.until("the buttons work again", lambda: w.find(".title button:enabled"))


def add_identity(w: World, name: str, role: str) -> str:
    return str(json.loads(w.cluster.ctl("--json", "identity", "add", name, "--role", role, check=True).stdout)["token"])


def log_in(w: World, token: str) -> None:
    w.type("input[name=token]", token + ENTER)


def a_login_has_only_its_own_role_and_data(w: World) -> None:
    with w.use_single_node(secure=True):
        for namespace in "bank", "shop":
            submit_failing_saga(w, f"of-{namespace}", namespace)
        w.open("#/identities")
        log_in(w, add_identity(w, "boss", "admin"))
        w.click("button", "Add an identity")
        w.type("dialog input[name=identity]", "olga")
        w.type("dialog textarea", "operator@shop")
        sign_dialog(w)
        w.click("dialog button", "Save")
        token = w.text("#token", "assent-").text
        w.text("[data-key=olga]", "")
        assert w.read_texts("[data-key=olga] .badge") == ["shop: operator"]

        go(w, "#/namespaces?namespace=bank")
        w.text(".namespaces", "shop")
        vera = add_identity(w, "vera", "viewer@shop")
        w.api("DELETE", "/identities/boss?by=ann&reason=left")
        w.text("h1", "Log in")
        assert "bank" not in w.browser.page_source + w.browser.current_url
        log_in(w, token)
        w.text(".need", "of-shop")
        assert "bank" not in w.browser.page_source + w.browser.current_url

        w.click("button", "Log out")
        w.text("h1", "Log in")
        log_in(w, vera)
        w.text(".need", "of-shop")
        for page, css in ("play", "[type=submit]"), ("transactions?status=SUSPENDED&scope=all", ".many"):
            go(w, f"#/{page}")
            w.until(f"{css} is disabled", lambda: w.find(f"main {css}:disabled"))  # noqa: B023
        w.no_complaint()


def a_closed_cluster_says_so_and_names_the_next_command(w: World) -> None:
    def run_next_command(words: str) -> None:
        command = shlex.split(w.text(".banner.closed code", words).text.replace("DATA", str(node.data)))
        subprocess.run([f"{w.cluster.build}/client/ctl/assentctl", "--ca-file", w.cluster.ca, *command[1:]], check=True,
                       stdout=subprocess.DEVNULL)

    def read_waits() -> Any:
        return w.api("POST", "/transactions/waits", {"xids": ["order"]})["waits"]

    with w.use_single_node(secure=True) as node:
        stored = add_identity(w, "boss", "admin")
        w.api("POST", "/transaction/message", {"xid": "order", "steps": [{"actionUrl": f"{w.bank_a}/old"}]})
        node.stop()
        subprocess.run([node.program, "recover", "--id", "1", "--data", node.data, "--accept-lost-entries",
                        "--raft-address", f"127.0.0.1:{w.cluster.peers[0]}"], check=True, capture_output=True)
        w.cluster.start()
        w.until("the call is held", lambda: read_waits()[0]["reason"] == "CLOSED")
        for chinese in use_each_language(w, "#/overview", "closed-login"):
            log_in(w, "assent-newer-than-the-backup" if chinese else stored)
            assert "restore.token" in w.text(".note", "处于关闭状态" if chinese else "closed after a restore").text
        log_in(w, (node.data / "restore.token").read_text().strip())
        w.text("h1", "Overview")
        for chinese in use_each_language(w, "#/transaction/order", "closed"):
            w.text(".waits-for", "处于关闭状态" if chinese else "Its namespace is closed")
        for page in "#/audit", "#/cluster":
            go(w, page)
            w.text(".banner.closed", "closed after a restore")
            assert not w.find(".state .good")
        run_next_command("clock advance")
        run_next_command("namespace confirm")
        w.text("h1", "Log in")
        log_in(w, stored)
        w.text(".state .good", "Leader: ")
        assert not w.find(".banner")
        w.no_complaint()


TESTS = [
    a_rollback_is_refused_if_the_saga_has_moved_on, a_bulk_action_warns_as_the_single_dialog_does,
    an_export_has_the_rows_of_the_list_as_they_are_now, sagas_behind_a_circuit_breaker_need_attention,
    the_mode_saga_includes_declared_steps, the_buttons_of_a_database_show_results_that_link_into_their_namespace,
    links_keep_their_namespace, small_things_are_right, causes_and_refusals_are_shown_in_chinese,
    what_a_dead_node_cannot_do_is_disabled, a_login_has_only_its_own_role_and_data,
    a_closed_cluster_says_so_and_names_the_next_command,
]
