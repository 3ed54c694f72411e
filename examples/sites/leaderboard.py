"""Leaderboards with redis-py: points add up in one sorted set, and best scores need one for each site."""

from two_sites import show, two_sites

with two_sites() as sites:
    fra, nyc = sites.fra.client, sites.nyc.client
    with sites.partition():
        for site, score, points in (sites.fra, 90, 3), (sites.nyc, 40, 2):
            site.client.zadd("best", {"ada": score}, gt=True)
            site.client.zadd(f"best:{site.name}", {"ada": score}, gt=True)
            for _ in range(100):
                site.client.zincrby("points", points, "ada")
    show("points", [fra.zscore("points", "ada"), nyc.zscore("points", "ada")], [500, 500])
    show("best of 90 and 40, in one set", fra.zscore("best", "ada"), 40)
    best = fra.zunion(["best:fra", "best:nyc"], aggregate="MAX", withscores=True)
    show("and in one set for each site", [tuple(row) for row in best], [("ada", 90)])
