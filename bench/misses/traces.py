"""Seeded sequences of keys, each with one trait of real caches."""

import heapq
import itertools
import math
import random
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum

SEED = 1
REQUESTS = 360_000
WARM_UP = REQUESTS // 3
BATCH = 50
KEYS = 200_000
VALUE_BYTES = 1_400
FIRST_RESULT = 20_000_000


class Action(Enum):
    FETCH = "read the key, and set it on a miss"
    WRITE = "set the key"
    READ = "read the key, which the reader cannot set"


@dataclass
class Trace:
    name: str
    keys: list[int]
    size: Callable[[int], int] = lambda key: VALUE_BYTES
    ttl: Callable[[int], int] = lambda key: 0  # seconds; 0 for no expiry
    actions: list[Action] | None = None  # one for each key; without them, all keys are fetched

    def batch(self, start: int) -> list[tuple[int, Action]]:
        actions = self.actions[start : start + BATCH] if self.actions else [Action.FETCH] * BATCH
        return list(zip(self.keys[start : start + BATCH], actions, strict=True))

    @property
    def counted_reads(self) -> int:
        writes = self.actions[WARM_UP:].count(Action.WRITE) if self.actions else 0
        return REQUESTS - WARM_UP - writes


def with_results(
    name: str,
    others: list[int],
    is_result: Callable[[int], bool],
    distances: Callable[[], list[int]],
    pair: tuple[Action, Action] = (Action.WRITE, Action.READ),
) -> Trace:
    """Values that are written once and read soon afterwards, as the results of jobs and tokens are.

    They take the places among `others` for which `is_result` holds. `distances` says for each new value after how many
    further writes it is read.
    """
    keys = list(others)
    actions = [Action.FETCH] * REQUESTS
    due: list[tuple[int, int]] = []
    written = 0
    for at in filter(is_result, range(REQUESTS)):
        if due and due[0][0] <= written:
            keys[at] = heapq.heappop(due)[1]
            actions[at] = pair[1]
            continue
        written += 1
        keys[at] = FIRST_RESULT + written
        actions[at] = pair[0]
        for distance in distances():
            heapq.heappush(due, (written + distance, keys[at]))
    return Trace(name, keys, actions=actions)


def make_traces() -> list[Trace]:
    rng = random.Random(SEED)
    unseen = itertools.count(10_000_000)

    def zipf(exponent: float) -> list[int]:
        weights = list(itertools.accumulate(rank**-exponent for rank in range(1, KEYS + 1)))
        return rng.choices(range(KEYS), cum_weights=weights, k=REQUESTS)

    def share(part: float) -> Callable[[int], bool]:
        return lambda _: rng.random() < part

    def spread() -> list[int]:
        return [BATCH + int(rng.expovariate(1 / 1_500))]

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
        with_results("read once after 100", zipf(1.0), share(1), lambda: [100]),
        with_results("read once after 1000", zipf(1.0), share(1), lambda: [1_000]),
        with_results("read once after 5000", zipf(1.0), share(1), lambda: [5_000]),
        with_results("read once after 1500 on average", zipf(1.0), share(1), spread),
        with_results("read twice", zipf(1.0), share(1), lambda: [500, 2_500]),
        with_results("a third is read once after 7000", zipf(1.0), share(1), lambda: rng.choice([[7_000], [], []])),
        with_results("fetched twice", zipf(1.0), share(1), lambda: [2_000], (Action.FETCH, Action.FETCH)),
        with_results("Zipf, 10 % read once after 100", zipf(0.9), share(0.1), lambda: [100]),
        with_results("Zipf, 50 % read once after 300", zipf(0.9), share(0.5), lambda: [300]),
        with_results("Zipf, 50 % read once after 2000", zipf(0.9), share(0.5), lambda: [2_000]),
        with_results("Zipf, 90 % read once after 1500 on average", zipf(1.1), share(0.9), spread),
        with_results("Zipf and read once in turns", zipf(1.0), lambda at: at // 60_000 % 2 == 1, lambda: [1_000]),
    ]
