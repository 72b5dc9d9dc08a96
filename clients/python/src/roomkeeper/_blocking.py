"""The blocking client: the methods of the async one, with their signatures, run on `BlockingIo`."""

from collections.abc import Callable, Coroutine, Sequence
from functools import update_wrapper
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from ._client import AsyncClient
from ._download import AsyncDownload
from ._follower import AsyncFollower
from ._io import BlockingIo, run_blocking
from ._nodes import Authority
from ._people import Sign
from ._search import AsyncSearch
from .types import Hit, Item

P = ParamSpec("P")
T = TypeVar("T")


def _blocking(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], T]:
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run_blocking(method(self._inner, *args, **kwargs))

    update_wrapper(call, method)
    return call


class Follower:
    """A room's items, once and in order, for one thread. See `AsyncFollower`."""

    def __init__(self, inner: AsyncFollower) -> None:
        self._inner = inner

    @property
    def life(self) -> str | None:
        """The life that the offsets belong to."""
        return self._inner.life

    @property
    def lineage(self) -> str | None:
        """The offsets' life, with its history. If you keep your own position, store this with it and pass it to `follow` as `life`."""
        return self._inner.lineage

    def __enter__(self) -> Self:
        run_blocking(self._inner.__aenter__())
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Item:
        try:
            return run_blocking(self._inner.__anext__())
        except StopAsyncIteration:
            raise StopIteration from None

    commit = _blocking(AsyncFollower.commit)
    close = _blocking(AsyncFollower.close)


def _following(method: Callable[Concatenate[Any, P], AsyncFollower]) -> Callable[Concatenate[Any, P], Follower]:
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> Follower:
        return Follower(method(self._inner, *args, **kwargs))

    update_wrapper(call, method)
    return call


class Search:
    """The hits of a search, newest first, for one thread. See `AsyncSearch`."""

    def __init__(self, inner: AsyncSearch) -> None:
        self._inner = inner

    @property
    def next(self) -> str | None:
        """The position after the latest page, to pass to `search` as `after`. After a page, `None` means the end."""
        return self._inner.next

    @property
    def searched_to(self) -> int | None:
        """The time back to which the pages have searched, if the node has said so."""
        return self._inner.searched_to

    @property
    def incomplete(self) -> bool:
        """Whether any page has left out rooms."""
        return self._inner.incomplete

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Hit:
        try:
            return run_blocking(self._inner.__anext__())
        except StopAsyncIteration:
            raise StopIteration from None

    next_page = _blocking(AsyncSearch.next_page)


def _searching(method: Callable[Concatenate[Any, P], AsyncSearch]) -> Callable[Concatenate[Any, P], Search]:
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> Search:
        return Search(method(self._inner, *args, **kwargs))

    update_wrapper(call, method)
    return call


class Download:
    """The bytes of a file in chunks, for one thread. See `AsyncDownload`."""

    def __init__(self, inner: AsyncDownload) -> None:
        self._inner = inner

    @property
    def position(self) -> int:
        """The offset in the file of the next chunk."""
        return self._inner.position

    @property
    def size(self) -> int | None:
        """The length of the whole file, once a node has stated it."""
        return self._inner.size

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> bytes:
        try:
            return run_blocking(self._inner.__anext__())
        except StopAsyncIteration:
            raise StopIteration from None

    close = _blocking(AsyncDownload.close)


def _downloading(method: Callable[Concatenate[Any, P], AsyncDownload]) -> Callable[Concatenate[Any, P], Download]:
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> Download:
        return Download(method(self._inner, *args, **kwargs))

    update_wrapper(call, method)
    return call


class _Commands(AsyncClient):
    _io = BlockingIo


class Client:
    """A blocking client, which threads and forked processes may share. It has the arguments and methods of `AsyncClient`."""

    def __init__(
        self,
        urls: str | Sequence[str],
        *,
        token: str | Callable[[], str] | None = None,
        user: str | None = None,
        ca: Authority | None = None,
        timeout: float = 30,
        sign: Sign | None = None,
    ) -> None:
        self._inner = _Commands(urls, token=token, user=user, ca=ca, timeout=timeout, sign=sign)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    follow = _following(AsyncClient.follow)
    search = _searching(AsyncClient.search)
    iter_file = _downloading(AsyncClient.iter_file)
    close = _blocking(AsyncClient.close)
    publish = _blocking(AsyncClient.publish)
    publish_batch = _blocking(AsyncClient.publish_batch)
    edit = _blocking(AsyncClient.edit)
    redact = _blocking(AsyncClient.redact)
    confirm = _blocking(AsyncClient.confirm)
    rollback = _blocking(AsyncClient.rollback)
    signal = _blocking(AsyncClient.signal)
    history = _blocking(AsyncClient.history)
    page = _blocking(AsyncClient.page)
    view = _blocking(AsyncClient.view)
    presence = _blocking(AsyncClient.presence)
    commit = _blocking(AsyncClient.commit)
    cursor = _blocking(AsyncClient.cursor)
    ticket = _blocking(AsyncClient.ticket)
    create = _blocking(AsyncClient.create)
    direct = _blocking(AsyncClient.direct)
    set_options = _blocking(AsyncClient.set_options)
    delete = _blocking(AsyncClient.delete)
    room = _blocking(AsyncClient.room)
    rooms = _blocking(AsyncClient.rooms)
    grant = _blocking(AsyncClient.grant)
    revoke = _blocking(AsyncClient.revoke)
    grants = _blocking(AsyncClient.grants)
    answer = _blocking(AsyncClient.answer)
    block = _blocking(AsyncClient.block)
    unblock = _blocking(AsyncClient.unblock)
    blocked = _blocking(AsyncClient.blocked)
    notifications_of = _blocking(AsyncClient.notifications_of)
    leave = _blocking(AsyncClient.leave)
    erase = _blocking(AsyncClient.erase)
    describe = _blocking(AsyncClient.describe)
    notify = _blocking(AsyncClient.notify)
    restrict = _blocking(AsyncClient.restrict)
    summary = _blocking(AsyncClient.summary)
    mark_read = _blocking(AsyncClient.mark_read)
    unread = _blocking(AsyncClient.unread)
    upload = _blocking(AsyncClient.upload)
    may_keep_location = _blocking(AsyncClient.may_keep_location)
    download = _blocking(AsyncClient.download)
    links = _blocking(AsyncClient.links)
    start_session = _blocking(AsyncClient.start_session)
    send_to_session = _blocking(AsyncClient.send_to_session)
    end_session = _blocking(AsyncClient.end_session)
    checkpoint = _blocking(AsyncClient.checkpoint)
    proofs = _blocking(AsyncClient.proofs)
    consistency = _blocking(AsyncClient.consistency)
    proof_keys = _blocking(AsyncClient.proof_keys)
    cluster = _blocking(AsyncClient.cluster)
    replica = _blocking(AsyncClient.replica)
    rows = _blocking(AsyncClient.rows)
    export_room = _blocking(AsyncClient.export_room)
    import_room = _blocking(AsyncClient.import_room)
