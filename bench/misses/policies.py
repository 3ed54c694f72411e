"""Exact models of published eviction policies, as references."""

import heapq
from collections import OrderedDict
from typing import Protocol

from traces import BATCH, REQUESTS, WARM_UP, Action, Trace


class Policy(Protocol):
    def request(self, key: int) -> bool:
        """Whether the key was cached. Afterwards it is."""

    def has(self, key: int) -> bool:
        """Whether the key is cached. This is no use of it."""

    def drop(self, key: int) -> None:
        """Removes an expired key, if it is cached."""


class Lru:
    def __init__(self, capacity: int) -> None:
        self.capacity = capacity
        self.queue: OrderedDict[int, None] = OrderedDict()

    def request(self, key: int) -> bool:
        if key in self.queue:
            self.queue.move_to_end(key)
            return True
        if len(self.queue) >= self.capacity:
            self.queue.popitem(last=False)
        self.queue[key] = None
        return False

    def has(self, key: int) -> bool:
        return key in self.queue

    def drop(self, key: int) -> None:
        self.queue.pop(key, None)


class S3Fifo:
    """Yang et al., SOSP 2023: a small queue of a tenth, a main queue, and ghosts of keys that left the small one."""

    def __init__(self, capacity: int) -> None:
        self.capacity = capacity
        self.small: OrderedDict[int, int] = OrderedDict()
        self.main: OrderedDict[int, int] = OrderedDict()
        self.ghosts: OrderedDict[int, bool] = OrderedDict()

    def request(self, key: int) -> bool:
        for queue in self.main, self.small:
            if key in queue:
                queue[key] = min(3, queue[key] + 1)
                return True
        is_ghost = self.ghosts.pop(key, False)
        while len(self.small) + len(self.main) >= self.capacity:
            self.advance()
        (self.main if is_ghost else self.small)[key] = 0
        return False

    def advance(self) -> None:
        if len(self.small) < self.capacity // 10:
            key, hits = self.main.popitem(last=False)
            if hits:
                self.main[key] = hits - 1
            return
        key, hits = self.small.popitem(last=False)
        if hits:
            self.main[key] = 0
            return
        self.ghosts[key] = True
        if len(self.ghosts) > self.capacity * 0.9:
            self.ghosts.popitem(last=False)

    def has(self, key: int) -> bool:
        return key in self.small or key in self.main

    def drop(self, key: int) -> None:
        self.small.pop(key, None)
        self.main.pop(key, None)


class WTinyLfu:
    """Einziger et al., 2017: a fixed window of 1 % before a segmented LRU. Exact counts stand in for the sketch."""

    def __init__(self, capacity: int) -> None:
        self.capacity = capacity
        self.window: OrderedDict[int, None] = OrderedDict()
        self.probation: OrderedDict[int, None] = OrderedDict()
        self.protected: OrderedDict[int, None] = OrderedDict()
        self.counts: dict[int, int] = {}
        self.samples = 0

    def request(self, key: int) -> bool:
        self.count(key)
        for queue in self.protected, self.window:
            if key in queue:
                queue.move_to_end(key)
                return True
        if key in self.probation:
            self.protected[key] = self.probation.pop(key)
            if len(self.protected) > self.capacity * 0.79:
                self.probation[self.protected.popitem(last=False)[0]] = None
            return True
        self.window[key] = None
        if len(self.window) > self.capacity // 100:
            self.admit(self.window.popitem(last=False)[0])
        return False

    def count(self, key: int) -> None:
        count = self.counts.get(key, 0)
        if count < 15:
            self.counts[key] = count + 1
            self.samples += 1
        if self.samples >= 10 * self.capacity:
            self.counts = {known: count // 2 for known, count in self.counts.items() if count > 1}
            self.samples //= 2

    def admit(self, candidate: int) -> None:
        if len(self.probation) + len(self.protected) >= self.capacity - self.capacity // 100:
            victim = next(iter(self.probation))
            if self.counts.get(candidate, 0) <= self.counts.get(victim, 0):
                return
            del self.probation[victim]
        self.probation[candidate] = None

    def has(self, key: int) -> bool:
        return key in self.window or key in self.probation or key in self.protected

    def drop(self, key: int) -> None:
        for queue in self.window, self.probation, self.protected:
            queue.pop(key, None)


def simulate(policy: Policy, trace: Trace, times: list[float]) -> float:
    """The miss ratio of the reads after the warm-up. `times` says when each batch was sent."""
    misses = 0
    deadlines: dict[int, float] = {}
    due: list[tuple[float, int]] = []
    for start, now in zip(range(0, REQUESTS, BATCH), times, strict=True):
        while due and due[0][0] <= now:
            deadline, key = heapq.heappop(due)
            if deadlines[key] == deadline:
                policy.drop(key)
        for key, action in trace.batch(start):
            is_hit = policy.has(key)
            if not is_hit and action is not Action.WRITE and start >= WARM_UP:
                misses += 1
            if is_hit or action is not Action.READ:
                policy.request(key)
            if not is_hit and trace.ttl(key):
                deadlines[key] = now + trace.ttl(key)
                heapq.heappush(due, (deadlines[key], key))
    return misses / trace.counted_reads
