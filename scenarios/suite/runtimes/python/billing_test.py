"""The tests of `billing.py`, with fakes. `run.py` says what `squall test` has to make of them."""

from __future__ import annotations

import asyncio

import billing
import fakeredis
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff

filled_server = fakeredis.FakeServer()
filled = fakeredis.FakeRedis(server=filled_server, db=3)
filled.pipeline().set("bill", 1).incr("bill").execute()


def test_default_of_the_real_client() -> None:
    billing.charge(fakeredis.FakeRedis())


def test_given_retries() -> None:
    async def run() -> None:
        await billing.charge_later(fakeredis.FakeAsyncRedis(retry=Retry(NoBackoff(), 3)))

    asyncio.run(run())


def test_client_from_a_url_does_not_retry() -> None:
    billing.charge_once(fakeredis.FakeRedis.from_url("redis://localhost"))


def test_looks_into_a_fake_that_was_filled_by_the_import() -> None:
    billing.charge_in_fake(filled)
    assert filled.get("bill") == b"7" and b"bill" in filled_server.dbs[3]
    assert filled.get_retry() is None


def test_outage() -> None:
    server = fakeredis.FakeServer()
    server.connected = False
    billing.charge_if_possible(fakeredis.FakeRedis(server=server))
