"""Everything that differs between the two clients.

The rest of the package is written once, as coroutines that wait only through an `Io`. Those of `BlockingIo` block instead of
suspending, so `run_blocking` completes any call in one step, without an event loop.
"""

import asyncio
import inspect
import socket
import ssl
import threading
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Coroutine, Iterator, Mapping
from concurrent import futures
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import IO, Any, Protocol, TypeVar, cast

import httpx

from ._pool import Pool, Scope
from ._preload import preload

preload()

T = TypeVar("T")
CHUNK_BYTES = 1 << 16


@dataclass(frozen=True)
class Response:
    """A response whose body is still to be read. `read` returns the next chunk, or no bytes at the end."""

    status: int
    content_type: str
    read: Callable[[], Awaitable[bytes]]
    # Call it once: it passes the connection on to the next request.
    close: Callable[[], Awaitable[None]]
    headers: Mapping[str, str] = field(default_factory=dict)


class Io(Protocol):
    def __init__(self, verify: ssl.SSLContext) -> None: ...

    def scope(self) -> Scope:
        """The caller's scope. A response may be read and closed only in the scope of its request."""

    async def send(self, request: httpx.Request) -> Response: ...

    async def send_probing(self, request: httpx.Request, pause: float, probe: Callable[[], Awaitable[None]]) -> Response:
        """Calls `probe` after each `pause` without a response, and gives the request up if that raises."""

    def read_chunks(self, file: IO[bytes]) -> Iterator[bytes] | AsyncIterator[bytes]: ...

    async def write(self, file: IO[bytes], chunk: bytes) -> None: ...

    async def run(self, work: Callable[[], T]) -> T:
        """Calls a function that waits for a disk."""

    async def resolve(self, result: T | Awaitable[T]) -> T:
        """Completes the call of an application's callback."""

    async def sleep(self, seconds: float) -> None: ...

    async def close(self) -> None: ...


class AsyncIo:
    def __init__(self, verify: ssl.SSLContext) -> None:
        self._create = partial(httpx.AsyncClient, verify=verify)
        # Each pool with its `_close_with_loop`. Inherited ones stay untouched: closing them would end the parent's connections.
        self._pools: dict[Scope, tuple[Pool[httpx.AsyncClient], AsyncGenerator[None, None]]] = {}

    def scope(self) -> Scope:
        return Scope(asyncio.get_running_loop())

    async def send(self, request: httpx.Request) -> Response:
        pool = await self._find_pool()
        http = pool.take()
        try:
            response = await http.send(request, stream=True)
        except BaseException:
            await http.aclose()
            raise
        chunks = response.aiter_bytes()

        async def read() -> bytes:
            return await anext(chunks, b"")

        async def close() -> None:
            await response.aclose()
            if not pool.give_back(http):
                await http.aclose()

        return Response(response.status_code, response.headers.get("content-type", ""), read, close, response.headers)

    async def send_probing(self, request: httpx.Request, pause: float, probe: Callable[[], Awaitable[None]]) -> Response:
        sending = asyncio.create_task(self.send(request))
        try:
            while not (await asyncio.wait([sending], timeout=pause))[0]:
                await probe()
        except BaseException:
            sending.cancel()
            (late,) = await asyncio.gather(sending, return_exceptions=True)
            if isinstance(late, Response):
                await late.close()
            raise
        return sending.result()

    async def _find_pool(self) -> Pool[httpx.AsyncClient]:
        scope = self.scope()
        if known := self._pools.get(scope):
            return known[0]
        for other in self._pools.copy():
            # This loop was closed without a shutdown, so only the garbage collector can close its sockets.
            if other.loop is not None and other.loop.is_closed() and not other.is_inherited:
                self._pools.pop(other, None)
        pool = Pool(self._create)
        closer = self._close_with_loop(scope, pool)
        self._pools[scope] = (pool, closer)
        await anext(closer)
        return pool

    async def _close_with_loop(self, scope: Scope, pool: Pool[httpx.AsyncClient]) -> AsyncGenerator[None, None]:
        """asyncio has no callback for a loop's end. But a loop closes its generators then, and also when they are dropped."""
        try:
            yield
        finally:
            if not scope.is_inherited:
                self._pools.pop(scope, None)
                for http in pool.drain():
                    await http.aclose()

    async def read_chunks(self, file: IO[bytes]) -> AsyncIterator[bytes]:
        while chunk := await asyncio.to_thread(file.read, CHUNK_BYTES):
            yield chunk

    async def write(self, file: IO[bytes], chunk: bytes) -> None:
        await asyncio.to_thread(file.write, chunk)

    async def run(self, work: Callable[[], T]) -> T:
        return await asyncio.to_thread(work)

    async def resolve(self, result: T | Awaitable[T]) -> T:
        return cast(T, await result if inspect.isawaitable(result) else result)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def close(self) -> None:
        for scope, (_, closer) in self._pools.copy().items():
            if scope == self.scope():
                await closer.aclose()
            elif not scope.is_inherited:
                self._pools.pop(scope, None)


class BlockingIo:
    def __init__(self, verify: ssl.SSLContext) -> None:
        self._create = partial(httpx.Client, verify=verify)
        # Inherited pools stay untouched: another thread may have held their locks during the fork.
        self._pools: dict[Scope, Pool[httpx.Client]] = {}
        # The responses on which a thread is blocked.
        self._reading: dict[httpx.Response, Scope] = {}

    def scope(self) -> Scope:
        return Scope()

    async def send(self, request: httpx.Request) -> Response:
        pool = self._find_pool()
        http = pool.take()
        try:
            response = http.send(request, stream=True)
        except BaseException:
            http.close()
            raise
        chunks = response.iter_bytes()

        async def read() -> bytes:
            self._reading[response] = self.scope()
            try:
                return next(chunks, b"")
            finally:
                del self._reading[response]

        async def close() -> None:
            if response in self._reading:
                _interrupt(response)
            response.close()
            if not pool.give_back(http):
                http.close()

        return Response(response.status_code, response.headers.get("content-type", ""), read, close, response.headers)

    async def send_probing(self, request: httpx.Request, pause: float, probe: Callable[[], Awaitable[None]]) -> Response:
        sending: futures.Future[Response] = futures.Future()

        def send() -> None:
            try:
                sending.set_result(run_blocking(self.send(request)))
            except Exception as error:
                sending.set_exception(error)

        async def close_late() -> None:
            if sending.exception() is None:
                await sending.result().close()

        # httpx cannot interrupt a request before its response, so an abandoned one runs until its own timeout.
        threading.Thread(target=send, name="roomkeeper-transfer", daemon=True).start()
        try:
            while not futures.wait([sending], timeout=pause).done:
                await probe()
        except BaseException:
            sending.add_done_callback(lambda _: run_blocking(close_late()))
            raise
        return sending.result()

    def _find_pool(self) -> Pool[httpx.Client]:
        scope = self.scope()
        return self._pools.get(scope) or self._pools.setdefault(scope, Pool(self._create))

    def read_chunks(self, file: IO[bytes]) -> Iterator[bytes]:
        while chunk := file.read(CHUNK_BYTES):
            yield chunk

    async def write(self, file: IO[bytes], chunk: bytes) -> None:
        file.write(chunk)

    async def run(self, work: Callable[[], T]) -> T:
        return work()

    async def resolve(self, result: T | Awaitable[T]) -> T:
        if inspect.isawaitable(result):
            raise TypeError("an async callback needs AsyncClient")
        return result

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251 (no event loop runs this)

    async def close(self) -> None:
        for response, scope in self._reading.copy().items():
            if not scope.is_inherited:
                _interrupt(response)
        for http in self._find_pool().drain():
            http.close()


def _interrupt(response: httpx.Response) -> None:
    """Wakes the thread that reads a response. Closing its socket would not, and that thread could then read a reused descriptor."""
    connection = response.extensions["network_stream"].get_extra_info("socket")
    # The connection may have ended already. The method of `SSLSocket` would also remove the TLS state that the reader is using.
    with suppress(OSError):
        socket.socket.shutdown(connection, socket.SHUT_RDWR)


def run_blocking(call: Coroutine[Any, Any, T]) -> T:
    try:
        call.send(None)
    except StopIteration as finished:
        return cast(T, finished.value)
    raise AssertionError("a blocking call awaited something other than its Io")
