"""Rate limits with the library `limits`: one count for all sites, or a share for each."""

from limits import parse
from limits.storage import RedisStorage
from limits.strategies import FixedWindowRateLimiter
from two_sites import show, two_sites, wait_until


def admitted(limiter: FixedWindowRateLimiter, limit: str, requests: int, *names: str) -> int:
    return sum(limiter.hit(parse(limit), *names) for _ in range(requests))


with two_sites() as sites:
    fra, nyc = (FixedWindowRateLimiter(RedisStorage(site.url)) for site in (sites.fra, sites.nyc))
    first = admitted(fra, "100/hour", 70, "ada")
    sites.sync()
    show("admitted of 140, one site after the other", first + admitted(nyc, "100/hour", 70, "ada"), 100)

    with sites.partition():
        shared = admitted(fra, "100/hour", 150, "bob") + admitted(nyc, "100/hour", 150, "bob")
        split = admitted(fra, "50/hour", 150, "eve", "fra") + admitted(nyc, "50/hour", 150, "eve", "nyc")
    show("admitted of 300 during a partition, with one count", shared, 200)
    show("and with a share for each site", split, 100)

    with sites.partition():
        admitted(nyc, "100/second", 100, "joe")
        wait_until(lambda: nyc.get_window_stats(parse("100/second"), "joe").remaining == 100)
        admitted(fra, "100/second", 1, "joe")
    show("a window that ended during a partition blocks the next", not nyc.test(parse("100/second"), "joe"), False)
