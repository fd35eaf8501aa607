#!/usr/bin/env python3
"""Presses every button of every page, and confirms every dialog.  Fails if one changes nothing, or if the page throws.

usage: buttons.py BUILD_DIR

The cluster is secured, and has a database, a broker and an archive.  The user logs in with a JWT, behind nginx."""
import base64
import contextlib
import hmac
import itertools
import json
import os
import sys
from pathlib import Path
from typing import Any, Callable

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from brokers import RabbitMq  # noqa: E402
from databases import Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from pages import ENTER, begin, submit_failing_saga  # noqa: E402
from process_pages import Trips  # noqa: E402
from processes import free_ports, is_listening, require  # noqa: E402
from reports import HOUR_MS, KEY  # noqa: E402
from world import World, require_browser  # noqa: E402

SECRET = "a secret of more than thirty-two bytes"
NUMBERS = itertools.count()

# Without the numbers and times, which change by themselves.
READ_PAGE = """
    const main = document.querySelector('main').cloneNode(true);
    main.querySelectorAll('time, .gantt, .loading, .db-health, .capacity, .warnings, .archive-state').forEach(e => e.remove());
    return [location.hash, main.textContent.replace(/[\\d.,]+( (ms|s|min))?/g, '')]"""
# Buttons that differ only in their row count as one, of which it takes the last.  Those that remove come last.  It is
# one script, so that no redraw comes between.  Returns the button's name, and the page before.
PRESS_NEXT = """
    const pressed = arguments[0], name = (b) => [b.closest('.card')?.querySelector('h2')?.firstChild.textContent, b.className,
        b.title || b.textContent].join('|').replace(/\\d+/g, '');
    const left = [...document.querySelectorAll('main button:enabled')].filter(b => b.offsetParent && !pressed.includes(name(b)));
    const button = left.findLast(b => !b.matches('.danger, .mono') || b.closest('.answer')) ?? left.at(-1);
    if (!button) return null;
    const found = [name(button), (() => {%s})()];
    document.querySelectorAll('.toast').forEach(e => e.remove());
    button.click();
    return found""" % READ_PAGE
FILL_DIALOG = """
    for (const input of document.querySelectorAll('dialog :is(input, textarea)'))
        if (input.name in arguments[0] && (input.value === '' || input.name === 'url')) input.value = arguments[0][input.name]"""


def sign_token() -> str:
    def encode(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).rstrip(b"=").decode()

    text = ".".join(encode(json.dumps(part).encode())
                    for part in ({"alg": "HS256"}, {"sub": "ann", "exp": 4_000_000_000, "assent": ["admin"]}))
    return f"{text}.{encode(hmac.digest(SECRET.encode(), text.encode(), 'sha256'))}"


def start_nginx(cluster: Cluster, port: int) -> None:
    """With the location of the manual."""
    paths = "".join(f"{name}_temp_path .;" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    settings = cluster.write_file("nginx.conf", f"""daemon off; master_process off; pid nginx.pid; events {{}}
        http {{ {paths} access_log off; server {{
            listen 127.0.0.1:{port} ssl; ssl_certificate certs/node-1.pem; ssl_certificate_key certs/node-1-key.pem;
            location /assent/ {{ if ($request_uri ~ "^/assent(/.*)") {{ proxy_pass {cluster.nodes[0].url}$1; }} }} }} }}""")
    cluster.spawn("nginx", "-p", cluster.folder, "-e", "stderr", "-c", settings)


class Presser:
    def __init__(self, w: World, values: dict[str, str]) -> None:
        self.w, self.values, self.count = w, values, 0

    def run_script(self, script: str, *arguments: Any) -> Any:
        return self.w.browser.execute_script(script, *arguments)

    def await_rest(self) -> None:
        self.w.until("the page is loaded", lambda: self.w.find("main h1") and not self.w.find(".loading"))

    def confirm_dialog(self) -> str:
        """Returns the refusal, if there is one."""
        w = self.w
        self.await_rest()
        self.run_script(FILL_DIALOG, {**self.values, "identity": f"user-{next(NUMBERS)}", "resource": f"r{next(NUMBERS)}"})
        submit = w.find("dialog [type=submit]")[0]
        if submit.is_enabled():
            submit.click()
            w.until("the dialog responds", lambda: not w.find("dialog") or w.find("dialog .note.bad:not([hidden]), #token"))
        refusal = "".join(w.read_texts("dialog .note.bad:not([hidden])"))
        for button in w.find("dialog .body button"):
            button.click()
            w.text(".toast", "")
        if w.find("dialog"):
            w.click("dialog footer [type=submit]" if w.find("#token") else "dialog footer [type=button]", "")
            w.until("the dialog closes", lambda: not w.find("dialog"))
        return refusal

    def await_effect(self, name: str, before: Any) -> None:
        w = self.w
        w.until(f"{name} changes something", lambda: w.find("dialog, .toast") or self.run_script(READ_PAGE) != before)
        refusal = self.confirm_dialog() if w.find("dialog") else ""
        assert "Permission denied" not in refusal and not (refusal and name.endswith("|Change")), f"{name}: {refusal}"
        w.no_complaint()
        self.count += 1
        print(f"  {name} {refusal}", flush=True)

    def press_all(self, page: str | Callable[[], str], ready: str = "") -> None:
        """A function prepares the page anew for each button.  `ready` is a text that shows when the page is complete."""
        pressed: list[str] = []
        while len(pressed) < 40:
            if callable(page) or not pressed:
                address = page() if callable(page) else page
                self.w.browser.execute_async_script(  # the console's own listener comes first
                    "addEventListener('hashchange', () => arguments[1](), {once: true}); location.hash = arguments[0]", address)
                self.w.text("main", ready)
                if address == "#/play":
                    self.w.select("pace", "steps")  # which has a button of its own
            self.await_rest()
            if not (found := self.run_script(PRESS_NEXT, pressed)):
                return
            self.await_effect(*found)
            pressed.append(found[0])
        raise AssertionError(f"the buttons do not end: {pressed}")


def prepare_data(w: World, pg: Postgres, broker: RabbitMq) -> None:
    pg.execute("create table items (id int primary key)")
    for name, resource in ("bank", pg.resource), ("history", pg.resource), ("events", broker.resource):
        w.cluster.call("PUT", f"/resource/{name}", resource)
    w.cluster.call("PUT", "/archive", {"resource": "history", "keepMs": 0})
    w.cluster.call("PUT", "/business/transfer", {"mode": "SAGA", "steps": [{"branch": "a"}]})
    w.cluster.call("POST", "/topics/orders", {"url": f"{w.bank_a}/action"})
    w.cluster.ctl("identity", "add", "olga", "--role", "viewer", check=True)
    begin(w, "holder")
    for i in range(21):  # more than the page shows
        w.cluster.call("POST", "/freeze", {"xid": "holder", "resource": f"account:{i}"})
    for _ in range(51):
        for action in "pause", "resume":
            w.cluster.call("POST", f"/transaction/holder/{action}", {"by": "ann", "reason": "a test"})
    w.cluster.call("POST", "/transaction/commit", {"xid": begin(w, "archived")["xid"]})
    w.until("it is archived", lambda: w.api("GET", "/transaction/archived?archive=false").get("archived"))


def press_every_button(w: World, presser: Presser, trips: Trips) -> None:
    def open_saga(retry_limit: int, page: str = "#/transaction/{}") -> str:
        submit_failing_saga(w, xid := f"order-{next(NUMBERS)}", retry_limit=retry_limit)
        w.until("it fails", lambda: w.api("GET", f"/transaction/{xid}")["failures"])
        return page.format(xid)

    def open_delegated() -> str:
        begin(w, xid := f"order-{next(NUMBERS)}")
        trips.post("/transaction/step", xid=xid, branch="b", step="reserve", cancelUrl=f"{trips.url}/release", signingKey=KEY)
        trips.post("/transaction/delegate", xid=xid, branch="row", queryUrl=f"{w.bank_a}/old", signingKey=KEY, timeoutMs=HOUR_MS)
        return f"#/transaction/{xid}"

    def open_process() -> str:
        trips.start(xid := f"trip-{next(NUMBERS)}")
        w.until("it waits", lambda: w.api("GET", f"/process/{xid}")["current"]["kind"] == "wait")
        return f"#/transaction/{xid}"

    def open_flagged() -> str:
        address = open_delegated()
        trips.post(f"/transaction/{address.split('/')[-1]}/force", by="ann", reason="a test")
        return address

    presser.press_all(lambda: open_saga(1), "Waiting for an operator")
    presser.press_all(lambda: open_saga(0), "retrying")
    for page in open_delegated, open_process, open_flagged, "#/transaction/archived":
        presser.press_all(page, "What happened")
    presser.press_all(lambda: open_saga(1, "#/transactions?attention=true&prefix={}"), "1 in total")
    pages = [link.get_attribute("hash").partition("?")[0] for link in w.find(".nav a")]
    assert len(pages) == 14, pages
    for page in sorted(pages, key=lambda page: page in ("#/cluster", "#/databases")):  # these take the cluster apart
        print(page, flush=True)
        presser.press_all(page)


def main() -> None:
    require_browser()
    os.environ["PATH"] += ":/usr/sbin"
    require("nginx")
    isolate_network()
    port, = free_ports(1)
    origin = f"https://127.0.0.1:{port}"
    cluster = Cluster(sys.argv[1], 3, secure=True, options=["--jwt-secret-file", "secret", "--http-origin", origin])
    cluster.write_file("secret", SECRET)
    with contextlib.closing(World(cluster)) as w, Postgres() as pg, RabbitMq() as broker, Trips(w, "") as trips:
        start_nginx(cluster, port)
        prepare_data(w, pg, broker)
        w.until("nginx listens", lambda: is_listening(port))
        w.browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(w.dir)})
        w.browser.get(f"{origin}/assent/console/")
        w.type("input[name=token]", sign_token() + ENTER)
        w.text("h1", "Overview")
        for name, bank in ("from", w.bank_a), ("to", w.bank_b):
            w.browser.execute_script("localStorage.setItem(arguments[0], arguments[1])", f"assent.play.{name}", bank)
        presser = Presser(w, {"reason": "a test", "url": f"{w.bank_a}/action", "topic": "news", "businessType": "refund",
                              "id": "1", "address": f"127.0.0.1:{free_ports(1)[0]}", "user": "assent", "table": "items",
                              "grants": "viewer@shop"})
        press_every_button(w, presser, trips)
        w.click("button", "Log out")
        w.text("h1", "Log in")
        w.no_complaint()
    assert presser.count > 60, presser.count
    print(f"[ok] {presser.count} buttons")


if __name__ == "__main__":
    main()
