"""Wrappers that count the commands of a client, and forward them all through one function."""

from collections import Counter
from typing import Any


class Proxy:
    def __init__(self, client: Any) -> None:
        self.client = client
        self.calls: Counter[str] = Counter()

    def __getattr__(self, name: str) -> Any:
        def forward(*arguments: Any, **options: Any) -> Any:
            self.calls[name] += 1
            return getattr(self.client, name)(*arguments, **options)

        return forward


class AsyncProxy(Proxy):
    def __getattr__(self, name: str) -> Any:
        async def forward(*arguments: Any, **options: Any) -> Any:
            self.calls[name] += 1
            return await getattr(self.client, name)(*arguments, **options)

        return forward
