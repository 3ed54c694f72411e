"""The tests of `verdicts.py`, for pytest. `run.py` says what `squall test` has to make of them."""

from __future__ import annotations

import contextvars
import http.client
import multiprocessing
import socket
from collections.abc import Iterator
from http.server import HTTPServer
from pathlib import Path

import httpx
import pytest
import verdicts


@pytest.mark.parametrize("path", ["name", "street", "town"])
def test_view(path: str) -> None:
    client = httpx.Client(transport=httpx.WSGITransport(verdicts.web_wrapper), trust_env=False)  # type: ignore[arg-type]
    assert client.post(f"http://localhost/{path}").text == "saved"


@pytest.fixture
def port() -> Iterator[int]:
    server = HTTPServer(("127.0.0.1", 0), verdicts.Handler)
    process = multiprocessing.get_context("fork").Process(target=server.serve_forever)
    process.start()
    yield server.server_port
    process.terminate()


def test_forked_server(port: int) -> None:
    connection = http.client.HTTPConnection("127.0.0.1", port)
    connection.request("POST", "/")
    assert connection.getresponse().status == 204
    # The server closes a second connection only after the handler of the first has returned.
    with socket.create_connection(("127.0.0.1", port)) as probe:
        probe.shutdown(socket.SHUT_WR)
        probe.recv(1)


@pytest.fixture
def prepared() -> None:
    verdicts.prepare()


def test_generator(prepared: None) -> None:
    verdicts.db.rpush("jobs", "a", "b")
    assert list(verdicts.jobs()) == [b"a"]


@pytest.mark.parametrize("name", ["count_request", "count_in_silence", "log_in", "publish", "charge"])
def test_call(name: str) -> None:
    getattr(verdicts, name)()


def test_mails() -> None:
    verdicts.db.rpush("mails", "a")
    verdicts.send_mails()


def write_version() -> None:
    verdicts.db.set("version", 1)


def test_plans() -> None:
    # With a context of its own, the write belongs to no operation.
    verdicts.set_plan("trial", meanwhile=lambda: contextvars.Context().run(write_version))
    verdicts.set_plan("full", meanwhile=lambda: None)


def test_record_that_differs_only_in_runs_with_faults() -> None:
    runs = Path("runs")
    runs.write_text(runs.read_text() + "." if runs.exists() else ".")
    verdicts.db.set("record", "early" if len(runs.read_text()) <= 2 else "late")
    verdicts.look_up()
