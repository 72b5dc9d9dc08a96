"""Everything that differs between the two clients.

The rest of the package is written once, as coroutines that wait only through an `Io`. Those of `BlockingIo` block instead of
suspending, so `run_blocking` completes any call in one step, without an event loop or a thread.
"""

import asyncio
import inspect
import ssl
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from dataclasses import dataclass
from typing import IO, Any, Protocol, TypeVar, cast

import httpx

T = TypeVar("T")
CHUNK_BYTES = 1 << 16
# Each follower occupies a connection. With a limit, they could leave none for their own commits.
POOL = httpx.Limits(max_connections=None, max_keepalive_connections=20)


@dataclass(frozen=True)
class Response:
    """A response whose body is still to be read. `read` returns the next chunk, or no bytes at the end."""

    status: int
    content_type: str
    read: Callable[[], Awaitable[bytes]]
    close: Callable[[], Awaitable[None]]


class Io(Protocol):
    def __init__(self, verify: ssl.SSLContext | bool) -> None: ...

    async def send(self, request: httpx.Request) -> Response: ...

    def read_chunks(self, file: IO[bytes]) -> Iterator[bytes] | AsyncIterator[bytes]: ...

    async def write(self, file: IO[bytes], chunk: bytes) -> None: ...

    async def resolve(self, result: T | Awaitable[T]) -> T:
        """Completes the call of an application's callback."""

    async def sleep(self, seconds: float) -> None: ...

    async def close(self) -> None: ...


class AsyncIo:
    def __init__(self, verify: ssl.SSLContext | bool) -> None:
        self._http = httpx.AsyncClient(verify=verify, limits=POOL)

    async def send(self, request: httpx.Request) -> Response:
        response = await self._http.send(request, stream=True)
        chunks = response.aiter_bytes()

        async def read() -> bytes:
            return await anext(chunks, b"")

        return Response(response.status_code, response.headers.get("content-type", ""), read, response.aclose)

    async def read_chunks(self, file: IO[bytes]) -> AsyncIterator[bytes]:
        while chunk := await asyncio.to_thread(file.read, CHUNK_BYTES):
            yield chunk

    async def write(self, file: IO[bytes], chunk: bytes) -> None:
        await asyncio.to_thread(file.write, chunk)

    async def resolve(self, result: T | Awaitable[T]) -> T:
        return cast(T, await result if inspect.isawaitable(result) else result)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def close(self) -> None:
        await self._http.aclose()


class BlockingIo:
    def __init__(self, verify: ssl.SSLContext | bool) -> None:
        self._http = httpx.Client(verify=verify, limits=POOL)

    async def send(self, request: httpx.Request) -> Response:
        response = self._http.send(request, stream=True)
        chunks = response.iter_bytes()

        async def read() -> bytes:
            return next(chunks, b"")

        async def close() -> None:
            response.close()

        return Response(response.status_code, response.headers.get("content-type", ""), read, close)

    def read_chunks(self, file: IO[bytes]) -> Iterator[bytes]:
        while chunk := file.read(CHUNK_BYTES):
            yield chunk

    async def write(self, file: IO[bytes], chunk: bytes) -> None:
        file.write(chunk)

    async def resolve(self, result: T | Awaitable[T]) -> T:
        if inspect.isawaitable(result):
            raise TypeError("an async callback needs AsyncClient")
        return result

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251 (no event loop runs this)

    async def close(self) -> None:
        self._http.close()


def run_blocking(call: Coroutine[Any, Any, T]) -> T:
    try:
        call.send(None)
    except StopIteration as finished:
        return cast(T, finished.value)
    raise AssertionError("a blocking call awaited something other than its Io")
