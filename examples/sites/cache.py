"""Django's cache: each site keeps the keys that it reads, and a delete reaches all sites."""

from django.core.cache.backends.redis import RedisCache  # type: ignore[import-untyped]
from two_sites import show, two_sites

PAGE = "x" * 10_000

with two_sites("--maxmemory", "2mb", "--maxmemory-policy", "allkeys-lfu", "--maxmemory-samples", "30") as sites:
    fra, nyc = (RedisCache(site.url, {"TIMEOUT": 600}) for site in (sites.fra, sites.nyc))
    hot = [f"hot:{number}" for number in range(50)]
    fra.set_many(dict.fromkeys(hot, PAGE))
    sites.sync()
    misses = 0
    for turn in range(100):
        misses += len(hot) - len(fra.get_many(hot))
        cold = {f"cold:{turn}:{number}": PAGE for number in range(10)}
        nyc.set_many(cold)
        nyc.get_many(cold)
    sites.sync()
    show("misses in 5000 reads at fra, while nyc fills the cache five times", misses, 0)
    evicted = next(key for key in hot if nyc.get(key) is None)
    show("a key that nyc has evicted is at fra", fra.has_key(evicted), True)
    nyc.delete(evicted)
    sites.sync()
    show("and after a delete at nyc", fra.has_key(evicted), False)

    with sites.partition():
        fra.set("price", "old")
        nyc.delete("price")
    show("a value that was stored during its invalidation", fra.get("price"), "old")
