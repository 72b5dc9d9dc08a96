"""Roomkeeper for backends: tokens, the HTTP commands, and consumers. `roomkeeper.types` describes the replies."""

from ._blocking import Client, Follower
from ._client import AsyncClient
from ._errors import RefusedError, RoomkeeperError, UnavailableError, UnknownOutcomeError
from ._follower import AsyncFollower
from ._message import Message
from ._tokens import SigningKey

__all__ = [
    "AsyncClient",
    "AsyncFollower",
    "Client",
    "Follower",
    "Message",
    "RefusedError",
    "RoomkeeperError",
    "SigningKey",
    "UnavailableError",
    "UnknownOutcomeError",
]
