"""Roomkeeper for backends: tokens, the HTTP commands, consumers, webhooks and checks. `roomkeeper.types` describes the replies."""

from ._blocking import Client, Download, Follower, Search
from ._checks import answer_check
from ._client import AsyncClient
from ._download import AsyncDownload
from ._errors import RefusedError, RoomkeeperError, UnavailableError, UnknownOutcomeError
from ._file import File
from ._follower import AsyncFollower
from ._message import Message
from ._search import AsyncSearch
from ._tokens import SigningKey
from ._webhooks import WebhookError, WebhookSecret

__all__ = [
    "AsyncClient",
    "AsyncDownload",
    "AsyncFollower",
    "AsyncSearch",
    "Client",
    "Download",
    "File",
    "Follower",
    "Message",
    "RefusedError",
    "RoomkeeperError",
    "Search",
    "SigningKey",
    "UnavailableError",
    "UnknownOutcomeError",
    "WebhookError",
    "WebhookSecret",
    "answer_check",
]
