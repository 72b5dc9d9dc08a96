"""Follows a room across streams, nodes and lives."""

import logging
import time
from collections.abc import Callable
from typing import Any, Literal, Self, cast

import httpx

from ._call import Call, backoff_seconds, log
from ._errors import RefusedError, UnavailableError, UnknownOutcomeError
from ._events import EventStream
from ._io import Response
from ._lineage import Life, find_divergence, format_lineage, parse_lineage
from ._nodes import Nodes
from ._pool import Scope
from ._wire import AttemptError, Request, classify_error, encode_fields
from .types import Item

Start = int | Literal["beginning", "latest", "committed"]
# The backoff starts over after a stream that lasted this long, even if the room had no item.
STABLE_SECONDS = 5.0


class AsyncFollower:
    """A room's items, once and in order, for one task. It reads only when asked, so a slow consumer buffers nothing.

    `async with` connects at once. After an error or a cancellation, iterating again resumes at the same place.
    """

    def __init__(
        self,
        nodes: Nodes,
        room: str,
        consumer: str | None,
        start: Start | None,
        last: int | None,
        life: str | None,
        on_restore: Callable[[int], object] | None,
        silence: float,
    ) -> None:
        self._nodes = nodes
        self._room = room
        self._consumer = consumer
        self._on_restore = on_restore
        self._silence = silence
        # From the first `ready` on, this is the offset of the next item.
        self._position = start
        self._last = last
        self._life: Life | None = None if life is None else parse_lineage(life)
        self._stream: EventStream | None = None
        self._scope: Scope | None = None
        self._url = nodes.current
        self._failures = 0
        self._ready_at: float | None = None
        self._has_started = False
        self._is_restore_pending = False
        self._is_closed = False

    @property
    def life(self) -> str | None:
        """The life that the offsets belong to."""
        return None if self._life is None else str(self._life["life"])

    @property
    def lineage(self) -> str | None:
        """The offsets' life, with its history. If you keep your own position, store this with it and pass it to `follow` as `life`."""
        return None if self._life is None else format_lineage(self._life)

    async def commit(self) -> bool:
        """Moves the consumer's cursor to the last item returned. Like reading, it waits out an outage.

        Returns `False` if the room has a new life. The next iteration then continues after the restore, or raises.
        """
        if self._consumer is None or not self._has_started:
            raise ValueError("commit needs a follower that has a consumer and has started")
        if self._is_restore_pending or not isinstance(self._position, int):
            return False
        body = encode_fields(consumer=self._consumer, offset=self._position - 1)
        request = Request("POST", ["rooms", self._room, "cursors"], {"life": self.life}, body, is_idempotent=True)
        while True:
            try:
                await Call(self._nodes, request).run()
                return True
            except (UnavailableError, UnknownOutcomeError, RefusedError) as error:
                cause = error.__cause__ if isinstance(error, UnknownOutcomeError) else error
                if isinstance(cause, RefusedError) and cause.code == "recreated":
                    await self._disconnect()
                    return False
                if self._is_closed or not _is_temporary(cause):
                    raise
                await self._back_off(error)

    async def close(self) -> None:
        """Ends the iteration, without committing."""
        self._is_closed = True
        await self._disconnect()

    async def __aenter__(self) -> Self:
        while not self._has_started and not self._is_closed:
            await self._advance()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Item:
        while not self._is_closed:
            if item := await self._advance():
                return item
        await self._disconnect()
        raise StopAsyncIteration

    async def _advance(self) -> Item | None:
        """Handles one event or one failure."""
        try:
            if event := await self._receive():
                name, data = event
                if name == "message":
                    self._position = data["offset"] + 1
                    self._failures = 0
                    return cast(Item, data)
                await self._handle_ready(data)
        except BaseException:
            await self._disconnect()
            raise
        return None

    async def _receive(self) -> tuple[str, dict[str, Any]] | None:
        """Returns `ready` or the next item, or `None` after a failure that another stream may overcome."""
        self._drop_foreign_stream()
        was_connected = self._stream is not None
        try:
            self._stream = stream = self._stream or await self._connect()
            name, data = await stream.next()
            if name == "failure":
                raise classify_error(data["error"])
            if name == "message" and data.get("offset") != self._position:
                raise AttemptError(f"expected offset {self._position}, got {data.get('offset')}")
            return name, data
        except (RefusedError, UnavailableError) as error:
            code = error.code if isinstance(error, RefusedError) else None
            # Only the next request tells an expiry from a lockout, and a restore from a deletion.
            is_undecided = was_connected and code in ("unauthorized", "recreated", "not_found")
            if not is_undecided and not (self._has_started and _is_temporary(error)):
                raise
            if code == "unauthorized":
                self._nodes.discard_token()
                self._failures = 0
            await self._disconnect()
            await self._back_off(error)
        except (AttemptError, httpx.RequestError) as error:
            self._nodes.avoid(self._url)
            if not self._has_started and self._failures >= len(self._nodes.urls):
                raise UnavailableError(f"{self._url}: no event arrived ({error!r}); a proxy may buffer or cut streams") from error
            await self._disconnect()
            await self._back_off(error)
        return None

    async def _connect(self) -> EventStream:
        consumer = self._consumer if self._position == "committed" else None
        query: dict[str, object] = {"from": self._position, "last": self._last, "consumer": consumer, "life": self.life}
        if self._life is None and self._failures:
            # An earlier stream broke before `ready`. Naming a life keeps this one from creating the room again.
            query["life"] = await self._fetch_life()
        while True:
            request = Request("GET", ["rooms", self._room, "events"], query, creates=self._room, silence=self._silence, decode=None)
            call = Call(self._nodes, request)
            try:
                response: Response = await call.run()
            except RefusedError as error:
                if error.code != "recreated" or self._life is None:
                    raise
                # Only `ready` has the new life's lineage. This stream serves no other purpose.
                life = await self._fetch_life()
                if life in (self.life, query["life"]):
                    raise AttemptError("the nodes disagree about the room's life") from error
                query = {"life": life}
            else:
                self._url = call.url
                return EventStream(response)

    async def _fetch_life(self) -> str:
        room = await Call(self._nodes, Request("GET", ["rooms", self._room])).run()
        return str(room["life"])

    async def _handle_ready(self, ready: dict[str, Any]) -> None:
        current = ready.get("current") or {"life": ready["life"]}
        if self._life is not None and self.life != ready["life"]:
            self._rewind(find_divergence(self._life, current))
            self._life = current
            self._is_restore_pending = True
            await self._disconnect()
            return
        self._life, self._position, self._last = current, ready["from"], None
        self._ready_at = time.monotonic()
        self._has_started = True
        if self._is_restore_pending:
            log.warning("room %s was restored; continuing at offset %s", self._room, ready["from"])
            if self._on_restore is not None:
                await self._nodes.io.resolve(self._on_restore(ready["from"]))
            self._is_restore_pending = False

    def _rewind(self, divergence: int | None) -> None:
        if not isinstance(self._position, int):
            return
        if divergence is None:
            self._position = "beginning" if self._consumer is None else "committed"
        else:
            self._position = min(self._position, divergence)

    async def _back_off(self, error: Exception) -> None:
        if not self._is_closed:
            is_renewal = self._failures == 0 and isinstance(error, RefusedError) and error.code == "unauthorized"
            log.log(logging.INFO if is_renewal else logging.WARNING, "following room %s was interrupted: %r", self._room, error)
            self._failures += 1
            await self._nodes.io.sleep(backoff_seconds(self._failures))

    def _drop_foreign_stream(self) -> None:
        """After a fork or in another event loop, the follower needs a new stream, and must not touch the old one."""
        scope = self._nodes.io.scope()
        if scope != self._scope:
            self._scope = scope
            self._stream = None

    async def _disconnect(self) -> None:
        if self._ready_at is not None and time.monotonic() - self._ready_at >= STABLE_SECONDS:
            self._failures = 0
        self._ready_at = None
        self._drop_foreign_stream()
        stream, self._stream = self._stream, None
        if stream is not None:
            await stream.close()


def _is_temporary(error: BaseException | None) -> bool:
    if isinstance(error, RefusedError):
        return error.code == "rate_limited" and "retry_after_ms" in error.details
    return isinstance(error, UnavailableError)
