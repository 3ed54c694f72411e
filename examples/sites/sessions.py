"""Django sessions: a request at one site must not undo a logout at the other."""

from typing import Any

from django.conf import settings  # type: ignore[import-untyped]
from django.contrib.sessions.backends import cache  # type: ignore[import-untyped]
from django.core.cache import caches  # type: ignore[import-untyped]
from two_sites import Site, Sites, show, two_sites


class SessionStore(cache.SessionStore):  # type: ignore[misc]
    """A session counts only while its marker exists. Requests prolong the marker, and never write it."""

    def load(self) -> Any:
        if self._cache.has_key(f"alive:{self.session_key}"):
            return super().load()
        self._session_key = None
        return {}

    def save(self, must_create: bool = False) -> None:
        super().save(must_create)
        if must_create:
            self._cache.set(f"alive:{self.session_key}", 1, self.get_expiry_age())
        else:
            self._cache.touch(f"alive:{self.session_key}", self.get_expiry_age())

    def delete(self, session_key: str | None = None) -> None:
        self._cache.delete(f"alive:{session_key or self.session_key}")
        super().delete(session_key)


def users_after_logout(sites: Sites, store: Any) -> list[str | None]:
    def session_at(site: Site, key: str | None) -> Any:
        session = store(key)
        session._cache = caches[site.name]
        return session

    login = session_at(sites.fra, None)
    login["user"] = "ada"
    login.save()
    key = login.session_key
    with sites.partition():
        session_at(sites.fra, key).flush()
        request = session_at(sites.nyc, key)
        show("user at the site that has not heard of the logout", request["user"], "ada")
        request["page"] = "cart"
        request.save()
    return [session_at(site, key).get("user") for site in (sites.fra, sites.nyc)]


with two_sites() as sites:
    backend = "django.core.cache.backends.redis.RedisCache"
    places = {"default": sites.fra.url, "fra": sites.fra.url, "nyc": sites.nyc.url}
    settings.configure(CACHES={name: {"BACKEND": backend, "LOCATION": url} for name, url in places.items()})
    show("users afterwards, with Django's store", users_after_logout(sites, cache.SessionStore), ["ada", "ada"])
    show("users afterwards, with a marker", users_after_logout(sites, SessionStore), [None, None])
