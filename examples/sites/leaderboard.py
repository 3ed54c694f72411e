"""Leaderboards with redis-py: points add up, and the best of two concurrent scores stays."""

from two_sites import show, two_sites

with two_sites() as sites:
    fra, nyc = sites.fra.client, sites.nyc.client
    with sites.partition():
        for site, score, points in (sites.fra, 90, 3), (sites.nyc, 40, 2):
            site.client.zadd("best", {"ada": score}, gt=True)
            for _ in range(100):
                site.client.zincrby("points", points, "ada")
    show("points", [fra.zscore("points", "ada"), nyc.zscore("points", "ada")], [500, 500])
    show("best of 90 and 40", [fra.zscore("best", "ada"), nyc.zscore("best", "ada")], [90, 90])
