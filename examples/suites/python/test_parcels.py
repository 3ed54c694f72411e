import asyncio
import unittest

from parcels import Depot


class DepotTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        self.depot = Depot()
        self.addAsyncCleanup(self.depot.db.aclose)

    async def test_weights_add_up(self):
        await self.depot.add_weight("t1", 300)
        await self.depot.add_weight("t1", 450)
        assert await self.depot.db.hget("loads", "t1") == "750"

    async def test_scans_are_followed(self):
        seen = asyncio.Queue()
        follower = asyncio.create_task(self.depot.follow_scans(seen))
        await asyncio.sleep(0.1)
        await self.depot.scan("p1")
        assert await asyncio.wait_for(seen.get(), 1) == "p1"
        follower.cancel()
