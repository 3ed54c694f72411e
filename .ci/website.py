#!/usr/bin/env python3
"""Checks the built website in Chromium: search works, pictures and diagrams show, and no other server is asked.

It opens each page that has a picture or a diagram. MkDocs has checked the links.
"""

import argparse
import base64
import contextlib
import functools
import http.client
import http.server
import json
import os
import re
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

WAIT_SECONDS_MAX = 60
POLL_SECONDS = 0.1
CHROMIUM_FLAGS = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--window-size=1500,1300",
    # A request for another server fails without leaving this machine, and shows as an error in the console.
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    *(["--no-sandbox"] if os.geteuid() == 0 else []),
]


class QuietFiles(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


class Browser:
    """A WebDriver session."""

    def __init__(self, port: int) -> None:
        self.port, self.path = port, "/session"
        wanted = {"goog:chromeOptions": {"args": CHROMIUM_FLAGS}, "goog:loggingPrefs": {"browser": "SEVERE"}}
        self.path += "/" + self.call("POST", "", capabilities={"alwaysMatch": wanted})["sessionId"]

    def call(self, method: str, path: str, **body: object) -> Any:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=WAIT_SECONDS_MAX)
        with contextlib.closing(connection):
            connection.request(method, self.path + path, json.dumps(body) if method == "POST" else None)
            response = connection.getresponse()
            value = json.load(response)["value"]
        if response.status != http.HTTPStatus.OK:
            sys.exit(f"chromedriver: {value['message']}")
        return value

    def close(self) -> None:
        self.call("DELETE", "")

    def wait_for(self, expression: str) -> Any:
        """The expression's first true value. Any error in the console ends the check."""
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while time.monotonic() < deadline:
            value = self.call("POST", "/execute/sync", script=f"return {expression}", args=[])
            if errors := self.call("POST", "/se/log", type="browser"):
                sys.exit("\n".join(error["message"] for error in errors))
            if value:
                return value
            time.sleep(POLL_SECONDS)
        sys.exit(f"{self.call('GET', '/url')}: never true: {expression}")

    def element(self, selector: str) -> str:
        (name,) = self.wait_for(f"document.querySelector({json.dumps(selector)})").values()
        return f"/element/{name}"

    def screenshot(self, folder: Path | None, name: str) -> None:
        if folder:
            folder.mkdir(parents=True, exist_ok=True)
            (folder / f"{name}.png").write_bytes(base64.b64decode(self.call("GET", "/screenshot")))


@contextlib.contextmanager
def chromium() -> Iterator[Browser]:
    with subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True) as driver:
        try:
            for line in driver.stdout or []:
                if started := re.search(r"successfully on port (\d+)", line):
                    with contextlib.closing(Browser(int(started[1]))) as browser:
                        yield browser
                    return
            sys.exit("chromedriver did not start")
        finally:
            driver.terminate()


def check_pictures(browser: Browser, address: str, folder: Path, screenshots: Path | None) -> None:
    for page in sorted(folder.rglob("*.html")):
        html, name = page.read_text(encoding="utf-8"), str(page.relative_to(folder))
        pictures, diagrams = html.count("<img "), html.count('class="mermaid"')
        if not pictures and not diagrams:
            continue
        browser.call("POST", "/url", url=f"{address}/{name}")
        browser.wait_for(f"[...document.images].filter(image => image.naturalWidth).length == {pictures}")
        drawn = "[...document.querySelectorAll('div.mermaid')].filter(diagram => diagram.offsetHeight)"
        browser.wait_for(f"{drawn}.length == {diagrams}")
        browser.wait_for("document.querySelector('img, .mermaid').scrollIntoView({block: 'center'}), true")
        browser.screenshot(screenshots, name.replace("/", "-"))
        print(f"{name}: {pictures} pictures, {diagrams} diagrams")


def check_search(browser: Browser, address: str, screenshots: Path | None) -> None:
    browser.call("POST", "/url", url=address)
    browser.call("POST", browser.element("input[name=query]") + "/value", text="compatibility promise")
    found = browser.wait_for("document.querySelector('.md-search-result a[href*=stability][href*=promise]')?.href")
    browser.screenshot(screenshots, "search")
    browser.call("POST", "/url", url=found)
    browser.wait_for("document.title.startsWith('Stability')")
    browser.screenshot(screenshots, "found")
    print("search finds the page on stability")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="what docs/website/build.py has built")
    parser.add_argument("--screenshots", type=Path, metavar="FOLDER", help="save a picture of each step")
    options = parser.parse_args()
    files = functools.partial(QuietFiles, directory=options.folder)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), files) as server, chromium() as browser:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"http://127.0.0.1:{server.server_port}"
        check_pictures(browser, address, options.folder, options.screenshots)
        check_search(browser, address, options.screenshots)


if __name__ == "__main__":
    main()
