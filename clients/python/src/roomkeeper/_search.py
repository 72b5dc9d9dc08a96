"""Turns the pages of a search into an iterator."""

from collections import deque
from collections.abc import Awaitable, Callable
from typing import Any, Self

from .types import Hit


class AsyncSearch:
    """The hits of a search, newest first, for one task. It holds one page, and requests the next only when asked for more.

    After an error or a cancellation, iterating again resumes at the same place.

    Attributes:
        next: The position after the latest page, to pass to `search` as `after`. After a page, `None` means the end.
        searched_to: The time back to which the pages have searched, if the node has said so.
        incomplete: Whether any page has left out rooms.
    """

    def __init__(self, fetch: Callable[[str | None], Awaitable[Any]], after: str | None) -> None:
        self.next = after
        self.searched_to: int | None = None
        self.incomplete = False
        self._fetch = fetch
        self._hits: deque[Hit] = deque()
        self._has_more = True

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Hit:
        while not self._hits and self._has_more:
            await self._load()
        if not self._hits:
            raise StopAsyncIteration
        return self._hits.popleft()

    async def next_page(self) -> list[Hit]:
        """Returns the hits up to `next`, with at most one request. An empty page is not the end while there is a `next`."""
        if not self._hits and self._has_more:
            await self._load()
        hits = list(self._hits)
        self._hits.clear()
        return hits

    async def _load(self) -> None:
        page = await self._fetch(self.next)
        self._hits.extend(page["hits"])
        self.next = page.get("next")
        self.searched_to = page.get("searched_to")
        self.incomplete |= page.get("incomplete", False)
        self._has_more = self.next is not None
