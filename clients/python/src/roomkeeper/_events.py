"""Reads server-sent events. Unlike `httpx-sse`, it bounds an event's size, and serves both clients through one interface."""

from collections import deque
from typing import Any

from ._io import Response
from ._wire import REPLY_BYTES_MAX, AttemptError, decode_object


class EventStream:
    def __init__(self, response: Response) -> None:
        self._response = response
        self._lines: deque[bytes] = deque()
        self._partial = bytearray()

    async def next(self) -> tuple[str, dict[str, Any]]:
        """Returns the name and data of the next complete event. The end of the stream is an `AttemptError`."""
        name, data = "message", bytearray()
        while True:
            line = await self._read_line(REPLY_BYTES_MAX - len(data))
            field, _, value = line.partition(b":")
            if field == b"event":
                name = value.strip().decode(errors="replace")
            elif field == b"data":
                data += value + b"\n"
            elif not line:
                if data and name in ("message", "ready", "failure"):
                    return name, decode_object(bytes(data))
                name, data = "message", bytearray()

    async def _read_line(self, bytes_max: int) -> bytes:
        while not self._lines:
            if len(self._partial) > bytes_max:
                raise AttemptError("an event exceeds 64 MiB")
            chunk = await self._response.read()
            if not chunk:
                raise AttemptError("the stream ended")
            self._partial += chunk
            # Splits bytes: `str.splitlines` and httpx's `iter_lines` also break at U+2028 and U+0085, which messages may contain.
            if b"\n" in chunk:
                *lines, self._partial = self._partial.split(b"\n")
                self._lines.extend(map(bytes, lines))
        return self._lines.popleft().removesuffix(b"\r")

    async def close(self) -> None:
        await self._response.close()
