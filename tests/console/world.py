"""What the browser tests run on: three nodes, two banks and Chromium."""
import contextlib
import http.client
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any, Callable, Iterator

try:
    from selenium import webdriver  # type: ignore
    from selenium.webdriver.chrome.service import Service  # type: ignore
    from selenium.webdriver.common.by import By  # type: ignore
except ImportError:
    webdriver = None  # type: ignore

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from processes import free_ports  # noqa: E402

PATIENCE_S = 40
PORTS = 30  # from P on: those of a local cluster


class World:
    """Nodes, banks, and a browser that looks at them."""

    def __init__(self, build: str) -> None:
        self.dir = tempfile.mkdtemp(prefix="assent-console-")
        self.ctl = f"{build}/client/ctl/assentctl"
        self.demo = f"{build}/client/demo/assent-demo"
        self.port = free_ports(PORTS)[0]
        self.path = f"{build}/node:{os.environ['PATH']}"
        self.banks: list[subprocess.Popen[str]] = []
        # The browser can starve a node for longer than the default, and a click is not repeated after an election.
        self.local("up", "--port", str(self.port), "--", "--election-ms", "2000")
        self.bank_a = self.bank("alice=100000")
        self.bank_b = self.bank("bob=0")
        options = webdriver.ChromeOptions()
        for flag in ("--headless=new", "--disable-gpu", "--disable-dev-shm-usage", "--lang=en", "--ignore-certificate-errors",
                     "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
                     "--disable-sync", "--window-size=1280,1000", f"--user-data-dir={self.dir}/browser"):
            options.add_argument(flag)
        if os.geteuid() == 0:  # Chromium's sandbox refuses root
            options.add_argument("--no-sandbox")
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.browser = webdriver.Chrome(service=Service(str(shutil.which("chromedriver"))), options=options)

    def local(self, *args: str) -> None:
        subprocess.run([self.ctl, "local", args[0], "--dir", f"{self.dir}/nodes", *args[1:]], check=True,
                       env={**os.environ, "PATH": self.path}, stdout=subprocess.DEVNULL, timeout=90)

    def bank(self, accounts: str) -> str:
        """Start one; its URL."""
        bank = subprocess.Popen([self.demo, "bank", "--listen", "127.0.0.1:0", "--data", f"{self.dir}/{accounts}",
                                 "--accounts", accounts], stdout=subprocess.PIPE, text=True)
        self.banks.append(bank)
        assert bank.stdout is not None
        return "http://" + bank.stdout.readline().split()[-1]

    def close(self) -> None:
        self.browser.quit()
        for bank in self.banks:
            bank.send_signal(signal.SIGTERM)
            bank.wait()
        self.local("down")
        shutil.rmtree(self.dir)

    def api(self, method: str, path: str, body: Any = None, node: int = 0, namespace: str = "") -> Any:
        connection = http.client.HTTPConnection("127.0.0.1", self.port + node, timeout=30)
        connection.request(method, "/api/v1" + path, json.dumps(body) if body is not None else None,
                           {"X-Assent-Namespace": namespace.encode()} if namespace else {})
        answer = json.loads(connection.getresponse().read())
        connection.close()
        assert answer["success"], answer
        return answer["data"]

    def leader(self) -> int:
        """Number of the leading node, from 0."""
        return int(self.until("a leader", lambda: self.api("GET", "/cluster")["leaderId"])) - 1

    @contextlib.contextmanager
    def use_single_node(self, *options: str) -> Iterator[subprocess.Popen[bytes]]:
        """Meanwhile api() and open() lead to an empty cluster of one node, which cannot lose its leader."""
        ports, shared = free_ports(3), self.port
        process = subprocess.Popen(
            [str(shutil.which("assentd", path=self.path)), "--id", "1", "--name", "node-1", "--insecure",
             "--data", tempfile.mkdtemp(dir=self.dir), "--cluster", f"1=127.0.0.1:{ports[1]}",
             "--http", f"127.0.0.1:{ports[0]}", "--rpc", f"127.0.0.1:{ports[2]}", *options], stderr=subprocess.DEVNULL)
        self.port = ports[0]
        try:
            self.until("a leader", lambda: self.api("GET", "/cluster")["ready"])
            yield process
        finally:
            self.port = shared
            process.kill()
            process.wait()

    # ---- the browser ----

    def find(self, css: str) -> list[Any]:
        return list(self.browser.find_elements(By.CSS_SELECTOR, css))

    def read_texts(self, css: str) -> list[str]:
        """All at one moment, although the page redraws itself."""
        return list(self.browser.execute_script(
            "return [...document.querySelectorAll(arguments[0])].map(e => e.textContent)", css))

    def select(self, name: str, value: str) -> None:
        self.click(f"select[name={name}] option[value='{value}']", "")

    def save_screenshot(self, name: str) -> None:
        """Only if CONSOLE_SCREENSHOTS names a folder."""
        folder = os.environ.get("CONSOLE_SCREENSHOTS")
        if folder:
            self.until("no placeholder", lambda: not self.find(".loading"))
            self.browser.save_screenshot(f"{folder}/{name}.png")

    def open(self, page: str, node: int = 0) -> None:
        self.browser.get("about:blank")
        self.browser.get(f"http://127.0.0.1:{self.port + node}/console/{page}")

    def until(self, what: str, holds: Callable[[], Any]) -> Any:
        end = time.monotonic() + PATIENCE_S
        while time.monotonic() < end:
            try:
                found = holds()
                if found:
                    return found
            except Exception:  # the page moves on while we look
                pass
            time.sleep(0.05)
        text = self.browser.find_element(By.TAG_NAME, "body").text
        raise AssertionError(f"not seen: {what}; the page says:\n{text}")

    def text(self, css: str, part: str) -> Any:
        return self.until(f"'{part}' in {css}", lambda: next(
            e for e in self.browser.find_elements(By.CSS_SELECTOR, css) if part in e.text))

    def click(self, css: str, part: str) -> None:
        def hit() -> bool:
            next(e for e in self.browser.find_elements(By.CSS_SELECTOR, css) if part in e.text).click()
            return True
        self.until(f"something to click: '{part}' in {css}", hit)

    def type(self, css: str, text: str) -> None:
        def enter() -> bool:
            field = self.browser.find_element(By.CSS_SELECTOR, css)
            field.clear()
            field.send_keys(text)
            return True
        self.until(css, enter)

    def no_complaint(self) -> None:
        """No error of a script, of the policy or of a style.  What the network did is no error of the page."""
        found = [e for e in self.browser.get_log("browser") if e["level"] == "SEVERE" and e["source"] != "network"]
        assert not found, found

    def goes_on(self) -> None:
        """The nodes that were killed run again: the page has no banner any more, and nothing to complain of."""
        self.local("up")
        self.until("no banner", lambda: not self.browser.find_elements(By.CSS_SELECTOR, ".banner"))
        self.no_complaint()
