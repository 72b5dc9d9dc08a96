"""The three ways in which a call fails. Each error can be pickled, as task queues require."""

from collections.abc import Mapping, Sequence
from typing import Any


class RoomkeeperError(Exception):
    """A call failed. The subclass says whether it may have taken effect."""


class RefusedError(RoomkeeperError):
    """A definite no: no attempt of this call changed anything.

    `details` is the protocol's error object, with fields such as `first`, `next`, `until` or `items`.
    """

    def __init__(self, details: Mapping[str, Any]) -> None:
        super().__init__(details)
        self.details = details
        self.code: str = details["code"]

    @property
    def cause(self) -> str | None:
        """Tells apart errors of one code, such as `no_grant`."""
        return self.details.get("cause")

    @property
    def reason(self) -> str | None:
        """Why the first of `items` was refused. For the code `invalid`, it is the text of a check or an app."""
        items = self.details.get("items")
        return items[0].get("reason") if items else None

    def __str__(self) -> str:
        return f"{self.code}: {self.details.get('message')}"


class UnavailableError(RoomkeeperError):
    """No node served the call in time, and it changed nothing."""


class UnknownOutcomeError(RoomkeeperError):
    """The call may or may not have taken effect. Sending its messages again with the same `ids` stores them once."""

    def __init__(self, message: str, ids: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.ids = list(ids)
