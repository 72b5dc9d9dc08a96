"""Downloads, which resume on any node with a range."""

import re
from dataclasses import dataclass, replace
from typing import Any, Self

import httpx

from ._call import Call, log
from ._errors import RefusedError
from ._io import Response
from ._nodes import Nodes
from ._wire import AttemptError, Request


@dataclass(frozen=True)
class _Version:
    """What must stay the same when a download resumes. A proxy may leave out either field."""

    etag: str | None
    size: int | None

    def differs_from(self, other: Self) -> bool:
        pairs = [(self.etag, other.etag), (self.size, other.size)]
        return any(ours is not None and theirs is not None and ours != theirs for ours, theirs in pairs)


class AsyncDownload:
    """The bytes of a file in chunks, for one task. Close it if you stop before the end.

    After an error or a cancellation, iterating again resumes at the same place.

    Attributes:
        position: The offset in the file of the next chunk.
    """

    def __init__(self, nodes: Nodes, request: Request, start: int) -> None:
        self.position = start
        self._nodes = nodes
        self._request = request
        self._url = nodes.current
        self._response: Response | None = None
        self._version: _Version | None = None
        self._has_ended = False

    @property
    def size(self) -> int | None:
        """The length of the whole file, once a node has stated it."""
        return None if self._version is None else self._version.size

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes:
        chunk = await self._continue()
        if not chunk and not self._has_ended:
            chunk = await self._connect()
        if not chunk:
            await self.close()
            raise StopAsyncIteration
        self.position += len(chunk)
        return chunk

    async def close(self) -> None:
        """Ends the download."""
        self._has_ended = True
        await self._disconnect()

    async def _continue(self) -> bytes:
        """Returns no bytes if the file has ended, or needs a new request."""
        if self._response is None:
            return b""
        chunk = b""
        try:
            chunk = await self._response.read()
            self._has_ended |= not chunk and self.size is None
        except httpx.RequestError as error:
            log.info("download interrupted: %s: %r", self._url, error)
        finally:
            if not chunk:
                self._has_ended |= self.position == self.size
                await self._disconnect()
        if not chunk and not self._has_ended:
            self._nodes.avoid(self._url)
        return chunk

    async def _connect(self) -> bytes:
        # The position may be the file's end, where a node refuses to begin a range.
        first = self.position - 1 if self.size is None else self.position
        request = replace(self._request, headers={"range": f"bytes={first}-"} if first > 0 else {})
        call = _Open(self._nodes, request, self.position, self._version)
        opened: _Opened = await call.run()
        self._url = call.url
        self._response = opened.response
        self._version = self._version or opened.version
        return opened.chunk

    async def _disconnect(self) -> None:
        response, self._response = self._response, None
        if response is not None:
            await response.close()


@dataclass(frozen=True)
class _Opened:
    response: Response
    version: _Version
    # Empty only at the end of the file.
    chunk: bytes


class _Open(Call):
    """Succeeds only with the first new bytes, so the timeout also ends a series of responses that break off before them."""

    def __init__(self, nodes: Nodes, request: Request, position: int, version: _Version | None) -> None:
        super().__init__(nodes, request)
        self._position = position
        self._version = version

    async def _attempt(self, token: str | None) -> Any:
        response: Response = await self._send(self._request, token)
        try:
            return await self._begin(response)
        except BaseException:
            await response.close()
            raise

    async def _begin(self, response: Response) -> _Opened:
        offset, version = _parse_head(response)
        if self._version is not None and version.differs_from(self._version):
            raise RefusedError({"code": "conflict", "message": "another file has taken this id during the download"})
        if offset > self._position:
            raise AttemptError("the reply begins after the requested range")
        # A proxy may ignore the range, and send the whole file.
        while chunk := await response.read():
            if new := chunk[self._position - offset :]:
                return _Opened(response, version, new)
            offset += len(chunk)
        if offset != self._position or version.size not in (None, offset):
            raise AttemptError("the reply ends before the requested bytes")
        return _Opened(response, version, b"")


def _parse_head(response: Response) -> tuple[int, _Version]:
    """Returns the offset at which the body begins."""
    etag = response.headers.get("etag", "").removeprefix("W/") or None
    if response.status != 206:
        length = response.headers.get("content-length", "")
        # httpx decompresses, so the length of a compressed body is not the file's.
        is_known = length.isdecimal() and "content-encoding" not in response.headers
        return 0, _Version(etag, int(length) if is_known else None)
    if found := re.fullmatch(r"bytes (\d+)-\d+/(\d+)", response.headers.get("content-range", "")):
        return int(found[1]), _Version(etag, int(found[2]))
    raise AttemptError("the reply has no valid `Content-Range`")
