"""Decorators for blocking functions and for coroutines."""

import functools
import inspect
import logging
import time
from collections.abc import Callable
from typing import Any

Function = Callable[..., Any]


def timed(function: Function) -> Function:
    def log(start: float) -> None:
        logging.debug("%s took %f s", function.__name__, time.monotonic() - start)

    @functools.wraps(function)
    def wrapper(*arguments: Any, **options: Any) -> Any:
        start = time.monotonic()
        try:
            return function(*arguments, **options)
        finally:
            log(start)

    @functools.wraps(function)
    async def async_wrapper(*arguments: Any, **options: Any) -> Any:
        start = time.monotonic()
        try:
            return await function(*arguments, **options)
        finally:
            log(start)

    return async_wrapper if inspect.iscoroutinefunction(function) else wrapper


def retrying(error: type[Exception], attempts: int) -> Callable[[Function], Function]:
    def decorate(function: Function) -> Function:
        @functools.wraps(function)
        def wrapper(*arguments: Any, **options: Any) -> Any:
            for _ in range(attempts - 1):
                try:
                    return function(*arguments, **options)
                except error:
                    continue
            return function(*arguments, **options)

        @functools.wraps(function)
        async def async_wrapper(*arguments: Any, **options: Any) -> Any:
            for _ in range(attempts - 1):
                try:
                    return await function(*arguments, **options)
                except error:
                    continue
            return await function(*arguments, **options)

        return async_wrapper if inspect.iscoroutinefunction(function) else wrapper

    return decorate
