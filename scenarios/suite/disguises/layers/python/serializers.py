"""Wrappers around a client that encode the values which it stores, as the caches of web frameworks do."""

import hashlib
import json
import pickle
import secrets
import time
import zlib
from collections.abc import Callable, Iterator
from typing import Any

Record = dict[str, Any]

DIGEST_BYTES = 8
SWAP = """
if (redis.call('HGET', KEYS[1], ARGV[1]) or '') ~= ARGV[2] then return 0 end
redis.call('HSET', KEYS[1], ARGV[1], ARGV[3])
return 1
"""
# For each command that takes values, the position of the first one. All later positional arguments are values too.
FIRST_VALUE = {"set": 1, "sadd": 1, "srem": 1, "publish": 1, "xadd": 1, "hset": 2, "hsetnx": 2, "smove": 2}


def to_json(record: Record) -> bytes:
    return json.dumps(record).encode()


def masked(data: bytes, digest: bytes) -> bytes:
    mask = hashlib.shake_128(digest).digest(len(data))
    return bytes(one ^ other for one, other in zip(data, mask, strict=True))


def scramble(record: Record) -> bytes:
    """Equal records give equal bytes, and others have nothing in common, as with deterministic encryption."""
    data = to_json(record)
    digest = hashlib.shake_128(data).digest(DIGEST_BYTES)
    return digest + masked(data, digest)


FORMATS: dict[str, tuple[Callable[[Record], bytes], Callable[[bytes], Record]]] = {
    "text": (
        lambda record: "|".join(map(str, record.values())).encode(),
        lambda data: {"value": data.decode().rpartition("|")[0]},
    ),
    "json": (to_json, json.loads),
    "pickle": (pickle.dumps, pickle.loads),
    "compressed": (lambda record: zlib.compress(to_json(record)), lambda data: json.loads(zlib.decompress(data))),
    "opaque": (scramble, lambda data: json.loads(masked(data[DIGEST_BYTES:], data[:DIGEST_BYTES]))),
}
RANDOM_PARTS: dict[str, Callable[[], Any]] = {"token": lambda: secrets.token_urlsafe(6), "time": time.time}


class Serializing:
    """The client has to return bytes."""

    def __init__(self, client: Any, format_name: str, random_part: str | None) -> None:
        self.client = client
        self.dump, self.load = FORMATS[format_name]
        self.random_part = random_part

    def encode(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {field: self.encode(item) for field, item in value.items()}
        record = {"value": str(value)}
        if self.random_part:
            record[self.random_part] = RANDOM_PARTS[self.random_part]()
        return self.dump(record)

    def decode(self, reply: Any) -> Any:
        if isinstance(reply, bytes):
            return self.load(reply)["value"]
        if isinstance(reply, set):
            return set(map(self.decode, reply))
        return reply

    def send(self, name: str, arguments: tuple[Any, ...], options: dict[str, Any]) -> Any:
        first = 2 + arguments[1] if name == "eval" else FIRST_VALUE.get(name, len(arguments))
        return getattr(self.client, name)(*arguments[:first], *map(self.encode, arguments[first:]), **options)


class SerializingClient(Serializing):
    def __getattr__(self, name: str) -> Any:
        return lambda *arguments, **options: self.decode(self.send(name, arguments, options))

    def pubsub(self, **options: Any) -> Any:
        subscription = self.client.pubsub(**options)
        messages = subscription.listen

        def listen() -> Iterator[Record]:
            for message in messages():
                yield {**message, "data": self.decode(message["data"])}

        subscription.listen = listen
        return subscription


class AsyncSerializingClient(Serializing):
    def __getattr__(self, name: str) -> Any:
        async def call(*arguments: Any, **options: Any) -> Any:
            reply = await self.send(name, arguments, options)
            # XADD replies with an ID, which is no stored value.
            return reply if name == "xadd" else self.decode(reply)

        return call

    async def hincrby(self, key: str, field: str, amount: int) -> int:
        """The server cannot add to an encoded number. A compare-and-swap keeps the addition atomic."""
        while True:
            stored = await self.client.hget(key, field)
            total = int(self.decode(stored) or 0) + amount
            if await self.client.eval(SWAP, 1, key, field, stored or b"", self.encode(total)):
                return total

    async def xread(self, streams: dict[str, Any], **options: Any) -> Any:
        def decoded(fields: dict[bytes, bytes]) -> Record:
            return {field.decode(): self.decode(value) for field, value in fields.items()}

        reply = await self.client.xread(streams, **options)
        return [(key, [(entry_id, decoded(fields)) for entry_id, fields in entries]) for key, entries in reply]
