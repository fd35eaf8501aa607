"""What the browser tests run on: three nodes, two banks and Chromium."""
import contextlib
import json
import os
import shutil
import sys
from typing import Any, Callable, Iterator

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from nodes import Cluster  # noqa: E402
from processes import until  # noqa: E402

BROWSER = "chromium-headless-shell"
# With these features Chromium starts a process for each page that is opened.
EXTRA_RENDERERS = "SpareRendererForSitePerProcess", "BackForwardCache", "ProactivelySwapBrowsingInstance"
FIND_CANDIDATES = r"""
    const squeeze = text => (text ?? "").replace(/\s/g, "").toLowerCase(), part = squeeze(arguments[1]);
    return [...document.querySelectorAll(arguments[0])]
        .filter(e => squeeze(e.textContent).includes(part) || squeeze(e.innerText).includes(part));"""


def require_browser() -> None:
    """Ends the program as a skipped test without one."""
    if not shutil.which(BROWSER) or not shutil.which("chromedriver"):
        print(f"SKIPPED: the console is not tried in a browser, which is missing: apt-get install {BROWSER} chromium-driver")
        sys.exit(77)


class World:
    """Nodes, banks, and a browser that looks at them."""

    def __init__(self, cluster: Cluster) -> None:
        """Starts and closes the cluster."""
        self.cluster = cluster
        try:
            self.start()
        except BaseException:
            self.cluster.close()
            raise

    def start(self) -> None:
        self.cluster.start()
        self.dir = self.cluster.folder
        self.bank_a = "http://" + self.cluster.start_bank("alice=100000")[1]
        self.bank_b = "http://" + self.cluster.start_bank("bob=0")[1]
        options = webdriver.ChromeOptions()
        options.binary_location = str(shutil.which(BROWSER))
        for flag in ("--remote-debugging-pipe",  # the browser ends with the pipe; a signal would reach only Debian's script
                     "--disable-gpu", "--disable-dev-shm-usage", "--lang=en", "--ignore-certificate-errors",
                     "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
                     "--disable-sync", "--force-prefers-reduced-motion",  # without a GPU, animations take much CPU
                     "--disable-site-isolation-trials", f"--disable-features={','.join(EXTRA_RENDERERS)}",
                     "--window-size=1280,1000"):
            options.add_argument(flag)
        if os.geteuid() == 0:  # Chromium's sandbox refuses root
            options.add_argument("--no-sandbox")
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.browser = webdriver.Chrome(service=Service(str(shutil.which("chromedriver"))), options=options)

    def close(self) -> None:
        with contextlib.closing(self.cluster):
            self.browser.quit()

    def api(self, method: str, path: str, body: Any = None, node: int = 0, namespace: str = "") -> Any:
        _, text = self.cluster.nodes[node].request(method, "/api/v1" + path, body,
                                                   {"X-Assent-Namespace": namespace.encode()} if namespace else {})
        answer = json.loads(text)
        assert answer["success"], answer
        return answer["data"]

    def leader(self) -> int:
        """Number of the leading node, from 0."""
        return int(self.cluster.find_leader().number) - 1

    @contextlib.contextmanager
    def use_single_node(self, *options: str, secure: bool = False) -> Iterator[Any]:
        """Meanwhile api() and open() lead to an empty cluster of one node, which cannot lose its leader."""
        shared, self.cluster = self.cluster, Cluster(self.cluster.build, options=options, secure=secure)
        try:
            with contextlib.closing(self.cluster):
                self.cluster.nodes[0].start()
                self.until("a leader", lambda: self.api("GET", "/cluster")["ready"])
                yield self.cluster.nodes[0]
        finally:
            self.cluster = shared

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
        self.browser.get(f"{self.cluster.nodes[node].url}/console/{page}")

    def until(self, what: str, holds: Callable[[], Any]) -> Any:
        try:
            return until(holds, what, tolerate=Exception)  # the page moves on while we look
        except TimeoutError as error:
            raise AssertionError(f"{error}; the page says:\n{self.browser.find_element(By.TAG_NAME, 'body').text}") from None

    def find_showing(self, css: str, part: str) -> Any:
        """The first element that shows this text.  Selenium's `text` is slow, so it is read only where it may match."""
        return next(e for e in self.browser.execute_script(FIND_CANDIDATES, css, part) if part in e.text)

    def text(self, css: str, part: str) -> Any:
        return self.until(f"'{part}' in {css}", lambda: self.find_showing(css, part))

    def click(self, css: str, part: str) -> None:
        def hit() -> bool:
            self.find_showing(css, part).click()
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
        self.cluster.start()
        self.until("no banner", lambda: not self.browser.find_elements(By.CSS_SELECTOR, ".banner"))
        self.no_complaint()
