"""Seeded sequences of keys, each with one trait of real caches."""

import itertools
import math
import random
from collections.abc import Callable
from dataclasses import dataclass

SEED = 1
REQUESTS = 360_000
WARM_UP = REQUESTS // 3
BATCH = 50
KEYS = 200_000
VALUE_BYTES = 1_400


@dataclass
class Trace:
    name: str
    keys: list[int]
    size: Callable[[int], int] = lambda key: VALUE_BYTES
    ttl: Callable[[int], int] = lambda key: 0  # seconds; 0 for no expiry


def make_traces() -> list[Trace]:
    rng = random.Random(SEED)
    unseen = itertools.count(10_000_000)

    def zipf(exponent: float) -> list[int]:
        weights = list(itertools.accumulate(rank**-exponent for rank in range(1, KEYS + 1)))
        return rng.choices(range(KEYS), cum_weights=weights, k=REQUESTS)

    sizes = [min(30_000, 20 + int(rng.lognormvariate(math.log(VALUE_BYTES / 2), 1.2))) for _ in range(KEYS)]
    ttls = rng.choices([2, 10, 30, 0], k=KEYS)
    return [
        Trace("Zipf 0.7", zipf(0.7)),
        Trace("Zipf 0.9", zipf(0.9)),
        Trace("Zipf 1.1", zipf(1.1)),
        Trace("scans", [next(unseen) if i % 60_000 >= 48_000 else key for i, key in enumerate(zipf(1.0))]),
        Trace("one-hit wonders", [next(unseen) if rng.random() < 0.25 else key for key in zipf(1.0)]),
        Trace("popularity shifts", [key + i // 90_000 * KEYS for i, key in enumerate(zipf(1.0))]),
        Trace("newest is hottest", [KEYS + i // 20 - key for i, key in enumerate(zipf(1.0))]),
        Trace("mixed sizes", zipf(0.9), size=sizes.__getitem__),
        Trace("mixed TTLs", zipf(0.9), ttl=ttls.__getitem__),
    ]
