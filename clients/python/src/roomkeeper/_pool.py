"""Keeps connections apart: those of processes, of event loops, and of concurrent requests."""

import asyncio
import os
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Generic, TypeVar
from weakref import WeakSet

import httpx

Http = TypeVar("Http", bound=httpx.Client | httpx.AsyncClient)
IDLE_MAX = 20


@dataclass(frozen=True)
class Scope:
    """Where a connection may be used. A forked process shares its parent's sockets, and would receive its parent's replies."""

    loop: asyncio.AbstractEventLoop | None = None
    pid: int = field(default_factory=os.getpid)

    @property
    def is_inherited(self) -> bool:
        return self.pid != os.getpid()


class Pool(Generic[Http]):
    """The httpx clients of one scope. Each serves one request at a time: a shared one can close a connection that is just being reused.

    Only idle clients are limited. Each follower occupies one, so with a limit, followers could leave none for their commits.
    """

    def __init__(self, create: Callable[[], Http]) -> None:
        self._create = create
        self._lock = threading.Lock()
        self._idle: list[Http] = []
        # Weak, because a program may drop a follower without closing it.
        self._lent: WeakSet[Http] = WeakSet()
        self._is_closed = False

    def take(self) -> Http:
        with self._lock:
            http = self._idle.pop() if self._idle else self._create()
            self._lent.add(http)
            return http

    def give_back(self, http: Http) -> bool:
        """Returns whether the pool keeps the client. If not, the caller closes it."""
        with self._lock:
            self._lent.discard(http)
            is_kept = not self._is_closed and len(self._idle) < IDLE_MAX
            if is_kept:
                self._idle.append(http)
            return is_kept

    def drain(self) -> list[Http]:
        """Returns all clients for the caller to close, and keeps none from now on."""
        with self._lock:
            self._is_closed = True
            idle, self._idle = self._idle, []
            return [*idle, *self._lent]
