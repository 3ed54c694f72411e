"""The tests of `shop.py`, for pytest and unittest. `run.py` says what `squall test` has to make of them."""

from __future__ import annotations

import asyncio
import os
import sys
import unittest
from collections.abc import Callable
from typing import Any

import fakeredis
import mock  # noqa: UP026 (the package differs from the module of the standard library)
import redis
import redis.asyncio
import shop

db = redis.Redis.from_url(os.environ["REDIS_URL"])


def run_with_client(make_client: Callable[[], Any], function: Callable[[Any], Any]) -> None:
    async def run() -> None:
        await function(make_client())

    asyncio.run(run())


class Shop(unittest.TestCase):
    def test_callback(self) -> None:
        notify = mock.Mock()
        shop.add(db, notify)
        notify.assert_called_once_with(1)

    def test_thread(self) -> None:
        shop.add_after_thread(db)

    def test_pool(self) -> None:
        shop.add_after_pool(db)

    def test_coroutine(self) -> None:
        run_with_client(lambda: redis.asyncio.from_url(os.environ["REDIS_URL"]), shop.add_in_coroutine)

    def test_context_manager(self) -> None:
        with shop.add_around(db):
            self.assertIsNone(db.get("context"))

    def test_two_fake_servers(self) -> None:
        server = fakeredis.FakeServer()
        other = fakeredis.FakeRedis(server=fakeredis.FakeServer())
        other.set("fake", 7)
        shop.add_in_fake(fakeredis.FakeRedis(server=server))
        self.assertEqual((fakeredis.FakeRedis(server=server).get("fake"), other.get("fake")), (b"1", b"7"))
        server.connected = False
        with self.assertRaises(redis.ConnectionError):
            fakeredis.FakeRedis(server=server).ping()

    def test_async_fake(self) -> None:
        url = "redis://ada:made-up@cache.invalid:6380/2"
        run_with_client(lambda: fakeredis.FakeAsyncRedis.from_url(url), shop.add_in_async_fake)

    def test_looks_into_its_fake(self) -> None:
        server = fakeredis.FakeServer()
        shop.open_shop(fakeredis.FakeRedis(server=server))
        self.assertIn(b"open", server.dbs[0])

    def test_breaks_the_plugin(self) -> None:
        with mock.patch.object(sys.modules["squall_operations"], "describe_state", None):
            shop.open_shop(db)

    def test_fails(self) -> None:
        print("a clue")
        raise ValueError("no luck")
