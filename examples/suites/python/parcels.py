"""Parcel tracking on redis.asyncio."""

import asyncio
from typing import Any

import redis.asyncio
from settings import FIXED, REDIS_URL


class Depot:
    def __init__(self) -> None:
        self.db: Any = redis.asyncio.Redis.from_url(REDIS_URL, decode_responses=True)

    async def add_weight(self, truck: str, grams: int) -> None:
        """Race: two scanners at once lose a parcel's weight."""
        if FIXED:
            await self.db.hincrby("loads", truck, grams)
            return
        load = int(await self.db.hget("loads", truck) or 0)
        await self.db.hset("loads", truck, load + grams)

    async def scan(self, parcel: str) -> None:
        await self.db.xadd("scans", {"parcel": parcel})

    async def follow_scans(self, seen: "asyncio.Queue[str]") -> None:
        """Stall: after an error it goes on from `$`, and so skips what came meanwhile."""
        last = "0"
        while True:
            try:
                for _, entries in await self.db.xread({"scans": last}, block=1000):
                    for entry_id, fields in entries:
                        seen.put_nowait(fields["parcel"])
                        last = entry_id
            except redis.ConnectionError:
                await asyncio.sleep(2)
                if not FIXED:
                    last = "$"
